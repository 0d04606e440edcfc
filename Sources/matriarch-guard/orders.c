// Carries out what the rules order (GuardRules.h), and tells them what has happened.
#define _GNU_SOURCE
#include "guard.h"

#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

// MARK: The guard's own end

bool orders_create_own_end(void) {
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGKILL};
    guard.own_end_at = 0;
    return timer_create(CLOCK_BOOTTIME, &event, &guard.own_end) == 0;
}

// The kernel kills the guard at that instant unless the guard moves it. So if the guard hangs, it is killed, and its
// death signal kills PostgreSQL. An adopted server has no death signal: for it, a late guard is better than none.
void orders_set_own_end(int64_t now) {
    bool is_bound = !guard.postmaster.adopted && !(guard.degraded & MG_DEGRADED_TIMER);
    int64_t at = is_bound ? mg_rules_own_end(&guard.rules, now) : 0;
    // The distance need not be exact, which saves a system call per round.
    if (at == guard.own_end_at) return;
    struct itimerspec when = {.it_value = {at / SECOND, at % SECOND}};
    if (timer_settime(guard.own_end, TIMER_ABSTIME, &when, NULL) == 0) guard.own_end_at = at;
}

// MARK: Events and orders

static void carry_out(const struct mg_orders *orders, int64_t now) {
    struct mg_term term = guard.rules.lease.term;
    if (!mg_term_is_none(orders->ended))
        note("term %u.%llu has ended", orders->ended.era, (unsigned long long)orders->ended.number);
    // Set the timer before all else, because the reports say that the deadline is enforced.
    orders_set_own_end(now);
    if (orders->arms) {
        const char *what = orders->shortens ? "the deadline is earlier now in" : "enforcing the deadline of";
        note("%s term %u.%llu", what, term.era, (unsigned long long)term.number);
        agent_report(MG_REPORT_ARMED, 0, 0, "");
    }
    if (orders->freezes) agent_report(MG_REPORT_STATUS, 0, 0, "frozen");
    if (orders->finds_primary) agent_report(MG_REPORT_STATUS, 0, 0, "promoted by another program");
    if (orders->interrupts) process_signal_postmaster(SIGINT);
    if (orders->quits) process_signal_all(SIGQUIT);
    if (orders->stops) {
        note("stopping PostgreSQL: %s", orders->stops);
        agent_report(MG_REPORT_STOPPING, guard.postmaster.pid, 0, orders->stops);
    }
    bool is_complete = orders->kills && process_kill_all(orders->kills_first);
    if (orders->kills_first) {
        const char *what =
            guard.rules.life == MG_RUNNING ? "postmaster and all its processes" : "remaining processes";
        note("sent SIGKILL to %s", what);
        agent_report(MG_REPORT_KILLED, guard.postmaster.pid, 0, what);
    }
    // A process that waits for a disk exits only when the disk answers, but it never runs its own code again.
    if (is_complete && !guard.killed) {
        guard.killed = true;
        note("all PostgreSQL processes have been killed, but some have not exited yet");
        agent_report(MG_REPORT_STATUS, 0, 0, "killed");
    }
}

struct mg_orders orders_take(struct mg_event event) {
    event.has_agent = guard.agent.descriptor >= 0;
    if (mg_rules_read_control(&guard.rules, &event)) event.control = control_read();
    struct mg_orders orders = mg_rules_take(&guard.rules, &event);
    carry_out(&orders, event.now);
    return orders;
}

void orders_take_page(int64_t now) {
    if (!guard.agent.page) return;
    struct mg_event event = {.kind = MG_EVENT_OFFER, .now = now};
    uint64_t sequence;
    if (!mg_page_read_offer(guard.agent.page, &event.offer, &sequence) || sequence == guard.agent.seen) return;
    guard.agent.seen = sequence;
    enum mg_verdict verdict = orders_take(event).verdict;
    if (mg_term_compare(event.offer.term, event.offer.over) > 0) guard.agent.verdict = verdict;
    if (verdict == MG_UNCHANGED || verdict == MG_ACCEPTED) return;
    note("refused a deadline for term %u.%llu: %s", event.offer.term.era, (unsigned long long)event.offer.term.number,
         mg_verdict_text(verdict));
    agent_report(MG_REPORT_REFUSED, 0, 0, mg_verdict_text(verdict));
}

// MARK: The end of processes

static void became_silent(int64_t now) {
    guard.postmaster.pid = 0;
    guard.postmaster.adopted = false;
    guard.killed = false;
    if (guard.postmaster.pidfd >= 0) close(guard.postmaster.pidfd);
    control_forget();
    guard.postmaster.pidfd = -1;
    // An offer that was refused because PostgreSQL was running may be valid now.
    if (guard.agent.verdict == MG_REFUSED_CHANGE) guard.agent.seen = 0;
    orders_take((struct mg_event){.kind = MG_EVENT_SILENT, .now = now});
    note("all PostgreSQL processes have ended");
    agent_report(MG_REPORT_SILENT, 0, 0, "");
}

static void postmaster_ended(int64_t now, int status) {
    pid_t pid = guard.postmaster.pid;
    bool has_failed = !guard.postmaster.adopted && WIFEXITED(status) && WEXITSTATUS(status) != 0;
    orders_take((struct mg_event){.kind = MG_EVENT_POSTMASTER_ENDED, .now = now, .has_failed = has_failed});
    if (guard.postmaster.adopted) note("postmaster %d has ended", (int)pid);
    else if (WIFSIGNALED(status)) note("postmaster %d ended by signal %d", (int)pid, WTERMSIG(status));
    else note("postmaster %d ended with status %d", (int)pid, WEXITSTATUS(status));
    guard.postmaster.pid = 0;
    agent_report(MG_REPORT_EXITED, (int)pid, status, "");
}

void orders_supervise(int64_t now) {
    if (guard.rules.life != MG_SILENT) {
        bool exited;
        int status;
        bool none = process_reap(&exited, &status);
        if (exited) {
            postmaster_ended(now, status);
            none = process_reap(&exited, &status);
        }
        if (guard.rules.life == MG_LEFTOVERS && none) {
            became_silent(now);
            return;
        }
    }
    orders_take((struct mg_event){.kind = MG_EVENT_TIME, .now = now});
}

// MARK: Rounds

void orders_round(int64_t now) {
    guard.rounds++;
    orders_take_page(now);
    orders_supervise(now);
    orders_set_own_end(now);
    watchdog_tend(now);
    agent_publish(now);
}

// How long the guard may sleep if no event wakes it. Urgent things are events: an offer in the page, the postmaster's
// end, a request, the deadline. So this only limits how soon the agent can detect that the guard hangs; the agent uses
// the same rule (mg_round_interval).
static int64_t longest_round(void) {
    const struct mg_rules *rules = &guard.rules;
    int64_t round = SECOND;
    if (rules->lease.armed && !mg_rules_poll_control(rules)) round = mg_round_interval(rules->lease.granted);
    if (guard.tick > 0 && guard.tick < round) round = guard.tick;
    if (rules->stopping || rules->life == MG_LEFTOVERS) round = 10 * MILLISECOND;
    return round;
}

// When the guard must wake up next.
int64_t orders_next(int64_t now) {
    int64_t next = now + longest_round();
    int64_t feeding = watchdog_next(now);
    if (feeding < next) next = feeding;
    int64_t due = mg_rules_next(&guard.rules, now);
    if (due < next) next = due;
    for (int i = 0; i < STRANGERS; i++)
        if (guard.strangers[i].descriptor >= 0 && guard.strangers[i].since + HELLO_LIMIT < next)
            next = guard.strangers[i].since + HELLO_LIMIT;
    return next > now ? next : now + MILLISECOND;
}
