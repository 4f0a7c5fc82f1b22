// What Glibc's module lacks for watching files. Only the kernel's headers are included, because those of the C library
// could hide that module's own declarations.
#include <asm/unistd.h>
#include <linux/btrfs.h>
#include <linux/falloc.h>
#include <linux/fanotify.h>
#include <linux/magic.h>
#include <linux/perf_event.h>

extern long fs_system_call(long number, ...) __asm__("syscall");
extern int fs_fanotify_init(unsigned flags, unsigned file_flags) __asm__("fanotify_init");
extern int fs_fanotify_mark(int group, unsigned flags, __u64 mask, int folder, const char *path) __asm__("fanotify_mark");
extern int fs_fallocate(int file, int mode, long long offset, long long length) __asm__("fallocate");
extern int fs_trim_heap(unsigned long padding) __asm__("malloc_trim");

// O_DIRECT and O_TMPFILE.
#ifdef __aarch64__
static const int fs_open_direct = 0200000;
static const int fs_open_unnamed = 020040000;
#else
static const int fs_open_direct = 040000;
static const int fs_open_unnamed = 020200000;
#endif

static inline int fs_handle(int file, void *handle, int *mount) {
    const long empty_path = 0x1000;
    return fs_system_call(__NR_name_to_handle_at, file, "", handle, mount, empty_path);
}

// The dirty pages of a range of a file, by cachestat(2); -1 for an error. Headers before Linux 6.5 lack the call.
static inline long fs_dirty_pages(int file, __u64 offset, __u64 length) {
    const long cachestat = 451;
    __u64 range[2] = {offset, length};
    struct { __u64 cached, dirty, under_writeback, evicted, recently_evicted; } pages;
    return fs_system_call(cachestat, (long)file, range, &pages, 0L) ? -1 : (long)pages.dirty;
}

// FICLONERANGE, which began as a request of Btrfs.
static inline int fs_clone_range(int source, long long from, int target, long long to, long long length) {
    struct btrfs_ioctl_clone_range_args range = {source, from, length, to};
    return fs_system_call(__NR_ioctl, target, BTRFS_IOC_CLONE_RANGE, &range);
}

static inline int fs_btrfs_uuid(int file, unsigned char *uuid) {
    struct btrfs_ioctl_fs_info_args info = {0};
    int result = fs_system_call(__NR_ioctl, file, BTRFS_IOC_FS_INFO, &info);
    __builtin_memcpy(uuid, info.fsid, BTRFS_FSID_SIZE);
    return result;
}

// Opens a trace event for all processes on one CPU, disabled. A sample has the time and the event's record.
static inline int trace_open(__u64 id, int cpu, int clock, unsigned wakeup_bytes) {
    struct perf_event_attr event = {
        .type = PERF_TYPE_TRACEPOINT, .size = sizeof event, .config = id, .disabled = 1,
        .sample_period = 1, .sample_type = PERF_SAMPLE_TIME | PERF_SAMPLE_RAW,
        .read_format = PERF_FORMAT_TOTAL_TIME_RUNNING,
        .watermark = 1, .wakeup_watermark = wakeup_bytes, .use_clockid = 1, .clockid = clock,
    };
    return fs_system_call(__NR_perf_event_open, &event, -1L, cpu, -1L, PERF_FLAG_FD_CLOEXEC);
}

// Sends the records that pass the filter to the ring buffer of the event `owner`.
static inline int trace_start(int event, const char *filter, int owner) {
    if (event != owner && fs_system_call(__NR_ioctl, event, PERF_EVENT_IOC_SET_OUTPUT, (long)owner)) return -1;
    if (fs_system_call(__NR_ioctl, event, PERF_EVENT_IOC_SET_FILTER, filter)) return -1;
    return fs_system_call(__NR_ioctl, event, PERF_EVENT_IOC_ENABLE, 0L);
}

static inline long trace_head(void *ring) {
    return __atomic_load_n(&((struct perf_event_mmap_page *)ring)->data_head, __ATOMIC_SEQ_CST);
}

static inline void trace_set_tail(void *ring, long tail) {
    __atomic_store_n(&((struct perf_event_mmap_page *)ring)->data_tail, tail, __ATOMIC_SEQ_CST);
}
