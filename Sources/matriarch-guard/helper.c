// The guard's helpers: child processes that use files in its place.
//
// A process that waits for a disk can neither be woken nor killed, so the guard itself uses no file once it runs. It waits
// for a helper only for a limited time, and never lets a deadline pass meanwhile.
#define _GNU_SOURCE
#include "guard.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

// Three at work, and some that were dismissed while they waited for a disk.
#define HELPERS 12
// The guard's descriptors are all below this number.
#define DESCRIPTORS 64
// How long a stop may be delayed by one question. The guard's own timer allows 50 ms.
#define SHORTEST_WAIT (20 * MILLISECOND)
// A reader that owes an answer for this long is replaced. The time doubles with each replacement, so that a slow disk can
// still answer.
#define FIRST_OVERDUE (750 * MILLISECOND)
#define LONGEST_OVERDUE (12 * SECOND)
// No reader is replaced while this many dismissed helpers have not ended.
#define MOST_DISMISSED 4

static struct {
    pid_t pid;  // 0: free
    bool is_dismissed;
} helpers[HELPERS];

static int64_t earlier(int64_t one, int64_t other) { return one < other ? one : other; }

static int slot_of(pid_t pid) {
    for (int i = 0; i < HELPERS; i++)
        if (helpers[i].pid == pid) return i;
    return -1;
}

bool helper_exists(pid_t pid) { return pid > 0 && slot_of(pid) >= 0; }

void helper_reap(void) {
    for (int i = 0; i < HELPERS; i++) {
        if (!helpers[i].is_dismissed || waitpid(helpers[i].pid, NULL, WNOHANG | __WCLONE) == 0) continue;
        helpers[i].pid = 0;
        helpers[i].is_dismissed = false;
    }
}

enum helper_start helper_start(struct helper *helper, const char *name, int kept) {
    helper_reap();
    int slot = slot_of(0), ends[2];
    if (slot < 0 || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) return HELPER_FAILED;
    // Like fork, but without SIGCHLD at the end. waitpid(-1) ignores such a child, so it still tells when the last process of
    // PostgreSQL has ended.
    pid_t pid = (pid_t)syscall(SYS_clone, 0L, 0L, 0L, 0L, 0L);
    if (pid == 0) {
        // A helper that hangs must not keep the guard's lock, its sockets or the watchdog open.
        for (int descriptor = DESCRIPTORS - 1; descriptor > STDERR_FILENO; descriptor--)
            if (descriptor != ends[1] && descriptor != kept) close(descriptor);
        prctl(PR_SET_NAME, name);
        helper->channel = ends[1];
        return HELPER_CHILD;
    }
    close(ends[1]);
    if (pid < 0) {
        close(ends[0]);
        return HELPER_FAILED;
    }
    helpers[slot].pid = pid;
    *helper = (struct helper){.pid = pid, .channel = ends[0]};
    return HELPER_STARTED;
}

void helper_dismiss(struct helper *helper) {
    if (helper->pid == 0) return;
    kill(helper->pid, SIGKILL);
    close(helper->channel);
    helpers[slot_of(helper->pid)].is_dismissed = true;
    *helper = (struct helper){0};
}

int64_t helper_limit(int64_t patience) {
    const struct mg_rules *rules = &guard.rules;
    int64_t now = mg_boottime();
    if (rules->stopping || (rules->lease.armed && now >= rules->lease.quit)) return now + SHORTEST_WAIT;
    return rules->lease.armed ? earlier(now + patience, rules->lease.quit) : now + patience;
}

static void end_with_guard(void) {
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != guard.pid) _exit(1);
}

// MARK: Errands

enum errand_result errand_run(void (*work)(struct errand *), struct errand *errand, int64_t patience, int64_t *now) {
    // An errand that is overdue may still take effect, so no other may overtake it.
    static pid_t overdue;
    helper_reap();
    if (helper_exists(overdue)) return ERRAND_NOT_BEGUN;
    overdue = 0;

    struct helper helper;
    switch (helper_start(&helper, "guard-errand", guard.files)) {
    case HELPER_FAILED: return ERRAND_NOT_BEGUN;
    case HELPER_CHILD:
        end_with_guard();
        work(errand);
        _exit(send(helper.channel, errand, sizeof *errand, MSG_NOSIGNAL) < 0);
    case HELPER_STARTED: break;
    }
    int64_t until = *now + patience;
    int is_ready = 0;
    while (is_ready == 0 && *now < until) {
        is_ready = mg_wait_readable(helper.channel, earlier(orders_next(*now), *now + 10 * MILLISECOND));
        // The signals are not read here.
        guard.child_ended = true;
        orders_round(mg_boottime());
        *now = mg_boottime();
    }
    bool is_done = recv(helper.channel, errand, sizeof *errand, MSG_DONTWAIT) == (ssize_t)sizeof *errand;
    if (!is_done) overdue = helper.pid;
    helper_dismiss(&helper);
    return is_done ? ERRAND_DONE : ERRAND_UNKNOWN;
}

// MARK: The reader

static struct helper reader;
static int64_t asked_at;  // 0: no question is open
static int64_t overdue_after = FIRST_OVERDUE;

__attribute__((noreturn)) static void answer_questions(void) {
    end_with_guard();
    for (bool wants_successor; recv(reader.channel, &wants_successor, sizeof wants_successor, 0) > 0;) {
        struct data_facts facts = {0};
        data_read(&facts, wants_successor);
        if (send(reader.channel, &facts, sizeof facts, MSG_NOSIGNAL) < 0) break;
    }
    _exit(0);
}

static bool start_reader(void) {
    enum helper_start result = helper_start(&reader, "guard-reader", -1);
    if (result == HELPER_CHILD) answer_questions();
    // Copy the pages that both share now, so that the guard needs no new memory at a deadline.
    if (!(guard.degraded & MG_DEGRADED_MEMORY)) mlockall(MCL_CURRENT | MCL_FUTURE);
    return result == HELPER_STARTED;
}

static void dismiss_reader(void) {
    helper_dismiss(&reader);
    asked_at = 0;
}

void reader_stop(void) {
    dismiss_reader();
    overdue_after = FIRST_OVERDUE;
}

// The process may be stuck although the disk is not. If it is the disk, the last reader stays, and answers when the disk does.
static void dismiss_overdue_reader(void) {
    if (asked_at == 0 || mg_boottime() - asked_at < overdue_after || mg_wait_readable(reader.channel, 0) > 0) return;
    helper_reap();
    int dismissed = 0;
    for (int i = 0; i < HELPERS; i++) dismissed += helpers[i].is_dismissed;
    if (dismissed >= MOST_DISMISSED) return;
    if (overdue_after == FIRST_OVERDUE)
        note("pg_control cannot be read in time: replacing guard-reader process %d", (int)reader.pid);
    overdue_after = earlier(2 * overdue_after, LONGEST_OVERDUE);
    dismiss_reader();
}

bool reader_ask(struct data_facts *facts, bool wants_successor, int64_t patience) {
    int64_t limit = helper_limit(patience);
    dismiss_overdue_reader();
    // Twice, if the answer to an earlier question comes first.
    for (;;) {
        if (reader.pid == 0 && !start_reader()) return false;
        bool is_new = asked_at == 0;
        if (is_new) {
            asked_at = mg_boottime();
            send(reader.channel, &wants_successor, sizeof wants_successor, MSG_DONTWAIT | MSG_NOSIGNAL);
        }
        if (mg_wait_readable(reader.channel, earlier(limit, asked_at + patience)) <= 0) return false;
        asked_at = 0;
        bool has_answered = recv(reader.channel, facts, sizeof *facts, MSG_DONTWAIT) == (ssize_t)sizeof *facts;
        if (!has_answered) dismiss_reader();
        if (has_answered && is_new && overdue_after != FIRST_OVERDUE) {
            note("pg_control can be read in time again");
            overdue_after = FIRST_OVERDUE;
        }
        if (is_new) return has_answered;
    }
}
