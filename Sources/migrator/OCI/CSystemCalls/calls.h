// What Swift can't call in the C library: functions with a varying number of arguments, and fork.
#include <sys/syscall.h>
#include <unistd.h>

static inline long linux_call(long number, long a, long b, long c, long d, long e, long f) {
    return syscall(number, a, b, c, d, e, f);
}

static inline pid_t linux_fork(void) { return fork(); }

// Swift's module Glibc lacks this extension.
void *memmem(const void *haystack, size_t haystack_size, const void *needle, size_t needle_size);
