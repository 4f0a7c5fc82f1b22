// Parts of the C library that Glibc's module lacks.
extern int create_memory_file(const char *name, unsigned flags) __asm__("memfd_create");
extern int sync_file_system_of(int file) __asm__("syncfs");
extern int create_pipe(int *ends, int flags) __asm__("pipe2");
extern long copy_pipe(int from, int to, unsigned long length, unsigned flags) __asm__("tee");
