// Loaded with LD_PRELOAD, it makes a local archive as slow as a remote one. Each segment below the directory SLOW_BELOW takes
// SLOW_OPEN_MS to open, and SLOW_UNLINK_MS to remove. It spends no processor time on that.
#define _GNU_SOURCE
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

// As in <fcntl.h>, whose declarations differ from these.
#define AT_FDCWD (-100)

static void delay(const char *path, const char *variable) {
    const char *below = getenv("SLOW_BELOW");
    const char *milliseconds = getenv(variable);
    if (!below || !milliseconds || strncmp(path, below, strlen(below)) != 0) return;
    const char *name = strrchr(path, '/') + 1;
    if (strspn(name + (*name == '.'), "0123456789ABCDEF") == 24) usleep(1000 * atoi(milliseconds));
}

int open(const char *path, int flags, int mode) {
    int file = syscall(SYS_openat, AT_FDCWD, path, flags, mode);
    if (file >= 0) delay(path, "SLOW_OPEN_MS");
    return file;
}

int unlink(const char *path) {
    delay(path, "SLOW_UNLINK_MS");
    return syscall(SYS_unlinkat, AT_FDCWD, path, 0);
}
