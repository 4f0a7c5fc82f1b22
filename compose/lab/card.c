// card FOLDER: serves FOLDER/image at FOLDER/file with the timing of an SD card, for a loop device.
// Like a card, it handles one request at a time. Four files in FOLDER control it while it runs:
//   speed     the MB that it writes in a second; 0 means as fast as the machine
//   stalled   while this file exists, no request ends
//   worn      while this file exists, each write fails
//   off       while this file exists, the card has no power, and writes are lost
#define FUSE_USE_VERSION 31
#include <errno.h>
#include <fcntl.h>
#include <fuse.h>
#include <stdbool.h>
#include <stdlib.h>
#include <unistd.h>

// About 650 random writes and 2,500 random reads of 4 KiB a second, a little more than the class A1 demands.
enum { WRITE_SEEK_US = 1300, READ_SEEK_US = 300, FLUSH_US = 1000, READ_SPEEDUP = 2, STALL_POLL_US = 20000 };

static int folder;
static int image;
// Where the last request ended. A request that begins there needs no seek.
static off_t position;

static bool is_set(const char *name) { return faccessat(folder, name, F_OK, 0) == 0; }

static int megabytes_per_second(void) {
    char text[16] = "";
    int file = openat(folder, "speed", O_RDONLY);
    if (file < 0) return 0;
    ssize_t length = read(file, text, sizeof text - 1);
    close(file);
    return length > 0 ? atoi(text) : 0;
}

// Waits as long as the card needs to write so many bytes. One MB a second is one byte a microsecond.
static void delay(int latency_us, size_t bytes) {
    while (is_set("stalled") && !is_set("off")) usleep(STALL_POLL_US);
    int speed = megabytes_per_second();
    if (speed > 0 && !is_set("off")) usleep(latency_us + bytes / speed);
}

static int result(ssize_t returned) { return returned < 0 ? -errno : returned; }

static int card_getattr(const char *path, struct stat *status, struct fuse_file_info *file) {
    return result(fstat(image, status));
}

static int card_open(const char *path, struct fuse_file_info *file) {
    file->direct_io = 1;
    return 0;
}

static int card_read(const char *path, char *bytes, size_t size, off_t offset, struct fuse_file_info *file) {
    delay(offset == position ? 0 : READ_SEEK_US, size / READ_SPEEDUP);
    position = offset + size;
    return result(pread(image, bytes, size, offset));
}

static int card_write(const char *path, const char *bytes, size_t size, off_t offset, struct fuse_file_info *file) {
    delay(offset == position ? 0 : WRITE_SEEK_US, size);
    position = offset + size;
    if (is_set("worn")) return -EIO;
    return is_set("off") ? (int)size : result(pwrite(image, bytes, size, offset));
}

static int card_fsync(const char *path, int data_only, struct fuse_file_info *file) {
    delay(FLUSH_US, 0);
    return 0;
}

int main(int count, char **arguments) {
    if (count != 2 || chdir(arguments[1]) != 0) return 2;
    folder = open(".", O_RDONLY);
    image = open("image", O_RDWR);
    if (folder < 0 || image < 0) return 2;
    struct fuse_operations operations = {
        .getattr = card_getattr, .open = card_open, .read = card_read, .write = card_write, .fsync = card_fsync};
    // libfuse goes into the background once the file is mounted, and ends when it is unmounted.
    char *options[] = {arguments[0], "-s", "file"};
    return fuse_main(3, options, &operations, NULL);
}
