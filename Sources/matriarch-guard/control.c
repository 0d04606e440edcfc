// Reads the server's state from pg_control. The first fields have been the same since long before PostgreSQL 13:
// system identifier (8 bytes), pg_control version (4), catalogue version (4), state (4).
#define _GNU_SOURCE
#include "guard.h"

#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

#define STATE_OFFSET 16
#define SHUT_DOWN_IN_RECOVERY 2
#define IN_ARCHIVE_RECOVERY 5
#define IN_PRODUCTION 6

#define CONTROL_PATIENCE (100 * MILLISECOND)
// Longer, because a successor that is not known is stopped with the processes that the last postmaster has left.
#define SUCCESSOR_PATIENCE (500 * MILLISECOND)

static struct data_facts latest;
// "standby.signal" was removed while this server ran, as PostgreSQL does just before it accepts writes.
static bool has_left_standby;

void control_forget(void) {
    reader_stop();
    memset(&latest, 0, sizeof latest);
    has_left_standby = false;
}

// After a crash of a primary, the file says "in production" until the startup process writes to it. So while the bytes
// are the same as before the start, they describe the previous run. (After a crash the server always passes through a
// recovery state, and the checkpoint at the end of recovery changes its locations, so a new "in production" never has
// the same bytes.)
static enum mg_control state_of(const struct control_bytes *control) {
    const struct control_bytes *before = &guard.postmaster.control;
    if (control->length < STATE_OFFSET + 4) return MG_CONTROL_UNREADABLE;
    uint32_t state;
    memcpy(&state, control->bytes + STATE_OFFSET, sizeof state);
    if (state == SHUT_DOWN_IN_RECOVERY || state == IN_ARCHIVE_RECOVERY) return MG_CONTROL_STANDBY;
    if (state != IN_PRODUCTION) return MG_CONTROL_OTHER;
    if (control->length == before->length && memcmp(control->bytes, before->bytes, (size_t)control->length) == 0)
        return MG_CONTROL_STALE;
    return MG_CONTROL_PRODUCTION;
}

enum mg_control control_read(void) {
    bool is_current = reader_ask(&latest, false, CONTROL_PATIENCE);
    enum mg_control state = state_of(&latest.control);
    // A primary does not become a standby while it runs, so this answer counts even if it came late.
    if (is_current || state == MG_CONTROL_PRODUCTION) return state;
    // Without an answer, the server counts as promoted if the kernel has reported the last step of a promotion.
    return has_left_standby ? MG_CONTROL_PRODUCTION : MG_CONTROL_NO_ANSWER;
}

pid_t control_successor(void) {
    reader_ask(&latest, true, SUCCESSOR_PATIENCE);
    return latest.successor;
}

// MARK: Promotions by other programs

void control_hear(int64_t now) {
    char buffer[4096] __attribute__((aligned(__alignof__(struct inotify_event))));
    for (;;) {
        ssize_t length = read(guard.files, buffer, sizeof buffer);
        if (length <= 0) return;
        for (ssize_t at = 0; at < length;) {
            const struct inotify_event *event = (const struct inotify_event *)(buffer + at);
            at += (ssize_t)(sizeof *event + event->len);
            if (event->len == 0) continue;
            bool is_standby_signal = strcmp(event->name, "standby.signal") == 0;
            if (!is_standby_signal && strcmp(event->name, "promote") != 0) continue;
            if (is_standby_signal && event->wd == guard.watch && guard.rules.life == MG_RUNNING)
                has_left_standby = event->mask & IN_DELETE;
            orders_take((struct mg_event){.kind = MG_EVENT_ALERT, .now = now});
        }
    }
}
