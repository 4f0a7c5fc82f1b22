#include <sodium/core.h>
#include <sodium/crypto_onetimeauth_poly1305.h>
