// The watchdog device, which resets the host if both the guard and the postmaster hang beyond the end of the lease.
//
// The guard opens it before PostgreSQL becomes writable and closes it once all processes have ended. It feeds it only as
// long as the device, fed for the last time, still resets the host before the lease ends. The last feeding comes as late
// as possible, so that a guard that works can stop PostgreSQL first and no healthy host is reset.
#define _GNU_SOURCE
#include "guard.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/watchdog.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

// Shorter timeouts would reset a host that is merely busy.
#define SHORTEST (2 * SECOND)
// How often to try a device that cannot be used.
#define TRY_INTERVAL (5 * SECOND)

static struct {
    char path[MG_DIRECTORY_LIMIT];  // empty: none
    int64_t longest;                // the configured timeout
    bool required;
    int device;  // -1: not open
    bool is_character_device;
    int64_t timeout;    // the device's own
    int64_t lease_end;  // for which the timeout was chosen
    bool misfit;        // the timeout is longer than the lease
    bool kept;          // it cannot be turned off, so it is fed as long as the guard runs
    int64_t try_at;
    char failure[256];  // why it cannot be used; empty: it can
    char left_on[MG_DIRECTORY_LIMIT];  // the device that the last guard has left on; empty: none
} watchdog = {.device = -1};

static bool fail(const char *reason) {
    if (strcmp(watchdog.failure, reason) == 0) return false;
    snprintf(watchdog.failure, sizeof watchdog.failure, "%s", reason);
    if (reason[0]) guard.degraded |= MG_DEGRADED_WATCHDOG;
    else guard.degraded &= ~MG_DEGRADED_WATCHDOG;
    note("watchdog %s: %s", watchdog.path, reason[0] ? reason : "can be used");
    agent_report(MG_REPORT_WATCHDOG, 0, 0, reason);
    return false;
}

static bool fail_with_error(const char *what) {
    char text[256];
    snprintf(text, sizeof text, "%s: %s", what, strerror(errno));
    return fail(text);
}

// Whether the driver goes on counting after the device is closed.
static bool is_unstoppable(const struct stat *status) {
    char path[64], value = '0';
    if (!S_ISCHR(status->st_mode)) return false;
    snprintf(path, sizeof path, "/sys/dev/char/%u:%u/nowayout", major(status->st_rdev), minor(status->st_rdev));
    int file = open(path, O_RDONLY | O_CLOEXEC);
    // /dev/watchdog is another name of the first device.
    if (file < 0) file = open("/sys/class/watchdog/watchdog0/nowayout", O_RDONLY | O_CLOEXEC);
    if (file < 0) return false;
    ssize_t length = read(file, &value, 1);
    close(file);
    return length == 1 && value == '1';
}

static bool can_be_turned_off(void) {
    struct stat status;
    struct watchdog_info info;
    if (!watchdog.is_character_device) return true;
    return ioctl(watchdog.device, WDIOC_GETSUPPORT, &info) == 0 && (info.options & WDIOF_MAGICCLOSE)
        && fstat(watchdog.device, &status) == 0 && !is_unstoppable(&status);
}

static bool open_device(const char *path) {
    struct stat status;
    errno = log_mark_watchdog(path);
    if (errno != 0) return fail_with_error("cannot record its use in the state directory");
    // A pipe without a reader must not block the guard.
    watchdog.device = open(path, O_WRONLY | O_CLOEXEC | O_NONBLOCK);
    if (watchdog.device < 0) {
        fail_with_error("cannot open it");
        log_unmark_watchdog();
        return false;
    }
    watchdog.is_character_device = fstat(watchdog.device, &status) == 0 && S_ISCHR(status.st_mode);
    watchdog.lease_end = 0;
    watchdog.misfit = false;
    return true;
}

static bool feed(void) {
    // A full pipe in a test: its reader is late, as a device cannot be.
    if (write(watchdog.device, "1", 1) == 1 || errno == EAGAIN) return true;
    return fail_with_error("cannot feed it");
}

static void turn_off(void) {
    if (watchdog.device < 0 || watchdog.kept) return;
    if (!can_be_turned_off()) {
        watchdog.kept = true;
        note("the watchdog cannot be turned off: feeding it as long as this guard runs");
        return;
    }
    // Without this character the device keeps counting and resets the host.
    ssize_t ignored = write(watchdog.device, "V", 1);
    (void)ignored;
    close(watchdog.device);
    watchdog.device = -1;
    log_unmark_watchdog();
}

// Chooses a timeout that fits a lease with so much time left, with room for late renewals. Returns false if the device has
// none.
static bool set_timeout(int64_t left) {
    int64_t wanted = left / 2 < watchdog.longest ? left / 2 : watchdog.longest;
    int seconds = (int)((wanted + SECOND / 2) / SECOND);
    if (watchdog.is_character_device) {
        // A device with a fixed timeout refuses, and any device may round.
        if (ioctl(watchdog.device, WDIOC_SETTIMEOUT, &seconds) != 0
            && ioctl(watchdog.device, WDIOC_GETTIMEOUT, &seconds) != 0)
            return fail_with_error("cannot read its timeout");
    } else {
        char text[32];
        int length = snprintf(text, sizeof text, "Ctimeout=%d\n", seconds);
        if (write(watchdog.device, text, (size_t)length) != length && errno != EAGAIN)
            return fail_with_error("cannot set its timeout");
    }
    watchdog.timeout = seconds * SECOND;
    if (watchdog.timeout < left) return true;
    char text[128];
    snprintf(text, sizeof text, "its timeout of %d s is not shorter than the lease", seconds);
    return fail(text);
}

static bool turn_on(int64_t left) {
    if (left / 2 < SHORTEST) return fail("the lease is too short for a watchdog: set ttl to at least 10");
    if (!open_device(watchdog.path)) return false;
    if (!set_timeout(left) || !feed()) {
        turn_off();
        return false;
    }
    watchdog.lease_end = guard.rules.lease.end;
    fail("");
    note("watchdog on: %d s", (int)(watchdog.timeout / SECOND));
    return true;
}

// Finds out whether a device that is off can be used. Only turning it on tells: another program may have it.
static void try_out(int64_t now) {
    struct stat status;
    if (now < watchdog.try_at) return;
    watchdog.try_at = now + TRY_INTERVAL;
    if (stat(watchdog.path, &status) != 0 || access(watchdog.path, W_OK) != 0) {
        fail_with_error("cannot write to it");
    } else if (watchdog.longest < SHORTEST) {
        fail("the lease is too short for a watchdog: set ttl to at least 10");
    } else if (is_unstoppable(&status)) {
        // Once on, it has to be fed for ever.
        fail("");
    } else if (open_device(watchdog.path)) {
        bool fits = set_timeout(2 * watchdog.longest);
        turn_off();
        if (fits) fail("");
    }
    // One that works is not tried again until it is needed.
    if (!watchdog.failure[0]) watchdog.try_at = NEVER;
}

void watchdog_read_marker(void) {
    int marker = openat(guard.state, WATCHDOG_MARKER, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (marker < 0) return;
    ssize_t ignored = read(marker, watchdog.left_on, sizeof watchdog.left_on - 1);
    (void)ignored;
    close(marker);
}

// The device that a killed guard left on. Its server's processes have ended, because the agent has made sure of that.
static void inherit(void) {
    if (!watchdog.left_on[0]) return;
    note("turning off the watchdog that the last guard left on");
    if (open_device(watchdog.left_on)) turn_off();
    watchdog.left_on[0] = 0;
}

void watchdog_configure(const char *path, int64_t longest, bool required) {
    if (watchdog.device < 0) inherit();
    if (strcmp(path, watchdog.path) != 0) {
        turn_off();
        snprintf(watchdog.path, sizeof watchdog.path, "%s", path);
        watchdog.failure[0] = 0;
        guard.degraded &= ~MG_DEGRADED_WATCHDOG;
    }
    watchdog.longest = longest;
    watchdog.required = required;
    watchdog.lease_end = 0;
    watchdog.try_at = 0;
}

const char *watchdog_failure(int64_t now) {
    if (!watchdog.path[0]) return "";
    if (watchdog.device < 0) try_out(now);
    return watchdog.failure;
}

const char *watchdog_objection(int64_t now) {
    if (!watchdog.required || !watchdog.path[0]) return NULL;
    if (watchdog.device < 0 && !turn_on(guard.rules.lease.end - now)) {
        watchdog.try_at = now + TRY_INTERVAL;
        return watchdog.failure;
    }
    return NULL;
}

bool watchdog_is_kept(void) { return watchdog.kept; }

void watchdog_tend(int64_t now) {
    if (!watchdog.path[0] && watchdog.device < 0) return;
    // Keep it on until PostgreSQL has stopped or the deadline is suspended, because a stop that hangs is what it is for.
    bool ending = guard.rules.stopping || guard.rules.life == MG_LEFTOVERS;
    bool wanted = watchdog.path[0] && guard.rules.life != MG_SILENT
        && (mg_rules_enforce(&guard.rules) || (ending && watchdog.device >= 0));
    if (!wanted) {
        turn_off();
        if (watchdog.kept) feed();
        else try_out(now);
        return;
    }
    int64_t left = guard.rules.lease.armed ? guard.rules.lease.end - now : 0;
    if (watchdog.device < 0) {
        if (left <= 0 || (now < watchdog.try_at && watchdog.try_at != NEVER)) return;
        if (!turn_on(left)) watchdog.try_at = now + TRY_INTERVAL;
        return;
    }
    // After a renewal only: the timeout must not follow the end of a lease that is no longer renewed.
    if (left > 0 && guard.rules.lease.end != watchdog.lease_end) {
        bool is_long = watchdog.timeout > left / 4 * 3;
        bool is_short = watchdog.timeout * 4 < left && watchdog.timeout * 2 < watchdog.longest;
        if (is_long || is_short || watchdog.lease_end == 0) watchdog.misfit = !set_timeout(left);
        watchdog.lease_end = guard.rules.lease.end;
        if (watchdog.misfit) turn_off();
        if (watchdog.device < 0) return;
    }
    if (watchdog.misfit || now + watchdog.timeout < guard.rules.lease.end) feed();
}

int64_t watchdog_next(int64_t now) {
    if (watchdog.device < 0) return watchdog.path[0] ? watchdog.try_at : NEVER;
    int64_t next = now + watchdog.timeout / 4;
    // A guard that wakes too late for the last feeding would have the host reset before it has stopped PostgreSQL.
    int64_t last = guard.rules.lease.end - watchdog.timeout - 5 * MILLISECOND;
    int64_t first = last - 300 * MILLISECOND;
    if (now < first) return first < next ? first : next;
    if (now < last) return last < now + 50 * MILLISECOND ? last : now + 50 * MILLISECOND;
    return next;
}
