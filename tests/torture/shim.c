// Preloaded into the torture's own processes, it shifts their wall clock and makes their disk look full.
// The machine's clock and disk stay as they are. src/world/shim.rs writes the file that TORTURE_SHIM names.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { HAS_ROOM, NO_FILE_GROWS, NO_WRITE };
static struct { _Atomic int64_t seconds, shifted_reads, disk, refused_writes; } unused, *cells = &unused;

#define REAL(name) static __typeof__(name) *real; if (!real) real = dlsym(RTLD_NEXT, #name)

__attribute__((constructor)) static void map_cells(void) {
    const char *path = getenv("TORTURE_SHIM");
    int file = path ? open(path, O_RDWR) : -1;
    if (file < 0) return;
    void *mapped = mmap(NULL, sizeof *cells, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (mapped != MAP_FAILED) cells = mapped;
    close(file);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    REAL(clock_gettime);
    int result = real(clock, now);
    if (result == 0 && clock == CLOCK_REALTIME && cells->seconds) {
        now->tv_sec += cells->seconds;
        cells->shifted_reads++;
    }
    return result;
}

int gettimeofday(struct timeval *now, void *zone) {
    struct timespec exact;
    int result = clock_gettime(CLOCK_REALTIME, &exact);
    TIMESPEC_TO_TIMEVAL(now, &exact);
    return result;
}

static int is_refused(int file, off_t at) {
    struct stat status;
    if (cells->disk == HAS_ROOM) return 0;
    if (cells->disk == NO_FILE_GROWS && (fstat(file, &status) || at < status.st_size)) return 0;
    cells->refused_writes++;
    errno = ENOSPC;
    return 1;
}

// Postgres writes its tables and its write-ahead log with these three.
ssize_t pwrite(int file, const void *bytes, size_t count, off_t at) {
    REAL(pwrite);
    return is_refused(file, at) ? -1 : real(file, bytes, count, at);
}

ssize_t pwritev(int file, const struct iovec *parts, int count, off_t at) {
    REAL(pwritev);
    return is_refused(file, at) ? -1 : real(file, parts, count, at);
}

int posix_fallocate(int file, off_t at, off_t count) {
    REAL(posix_fallocate);
    return is_refused(file, at) ? ENOSPC : real(file, at, count);
}

// lambda_runtime sets this variable in each invocation, and glibc never frees an old value. The inbox cannot prevent that
// leak. We reuse one buffer, so that the soak sees any other.
int setenv(const char *name, const char *value, int replaces) {
    REAL(setenv);
    static char trace[256];
    if (strcmp(name, "_X_AMZN_TRACE_ID")) return real(name, value, replaces);
    snprintf(trace, sizeof trace, "%s=%s", name, value);
    return putenv(trace);
}
