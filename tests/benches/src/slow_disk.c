// Preloaded into the benchmark's own Postgres, it gives each flush of the log a fixed time. The real disk is not asked.
// The file that BENCH_FLUSH names holds the microseconds.
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

int fdatasync(int unused) {
    (void)unused;
    char text[16] = {0};
    int file = open(getenv("BENCH_FLUSH"), O_RDONLY);
    if (file < 0 || read(file, text, sizeof text - 1) < 0) return -1;
    close(file);
    // A signal may end the sleep early. The flush has not failed then.
    usleep(atoi(text));
    return 0;
}
