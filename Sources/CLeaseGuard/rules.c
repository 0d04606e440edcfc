// The guard's rules. Pure, so that tests and the simulator run them.
#include "GuardRules.h"

#include <stddef.h>

#define MILLISECOND 1000000ll
#define SECOND 1000000000ll

#define OWN_END_GRACE (50 * MILLISECOND)
#define LEFTOVER_GRACE (150 * MILLISECOND)
#define LOGGING_GRACE (300 * MILLISECOND)
#define UNDATED_KILL (500 * MILLISECOND)
// How long after a grace period pg_control may still answer, and how often it is asked meanwhile.
#define ANSWER_GRACE SECOND
#define ANSWER_INTERVAL (20 * MILLISECOND)
#define LONGEST_TERM (3600 * SECOND)

bool mg_rules_enforce(const struct mg_rules *rules) {
    switch (rules->mode) {
    case MG_MODE_PROMOTING:
    case MG_MODE_PRIMARY:
    case MG_MODE_FAILSAFE:
        return true;
    case MG_MODE_BOOTSTRAP:
    case MG_MODE_STOPPING:
    case MG_MODE_RESUMED:
    case MG_MODE_ADOPTED:
        return rules->lease.armed;
    default:
        return false;
    }
}

// With an enforced term, PostgreSQL must be stopped before the next term can begin: in between, another member may
// have held the lease.
static bool term_may_change(const struct mg_rules *rules) {
    if (rules->life == MG_SILENT) return true;
    if (rules->stopping) return false;
    if (!rules->lease.armed) return rules->mode != MG_MODE_PROMOTING && rules->mode != MG_MODE_PRIMARY
            && rules->mode != MG_MODE_FAILSAFE && rules->mode != MG_MODE_STOPPING;
    // In failsafe mode the other members' grants cover the time in between: no other member could have held the lease.
    return rules->mode == MG_MODE_REPLICA || rules->mode == MG_MODE_PAUSED || rules->mode == MG_MODE_FAILSAFE;
}

static bool armed_for(const struct mg_rules *rules, struct mg_term term, int64_t now) {
    return rules->lease.armed && mg_term_compare(rules->lease.term, term) == 0 && rules->lease.quit > now;
}

static int64_t earlier(int64_t one, int64_t other) { return one < other ? one : other; }

// MARK: Stopping

static void begin_stop(
    struct mg_rules *rules, struct mg_orders *orders, int64_t now, int64_t kill_at, const char *reason) {
    rules->stopping = true;
    rules->killing = false;
    rules->kill_at = kill_at;
    rules->repeat_at = now + 50 * MILLISECOND;
    // A stop cannot be cancelled, so its term accepts no more deadlines.
    if (rules->lease.armed) mg_lease_end(&rules->lease, rules->lease.term);
    orders->quits = true;
    orders->stops = reason;
}

static void end_term(struct mg_rules *rules, struct mg_orders *orders, int64_t now, struct mg_term term) {
    if (mg_term_is_none(term)) return;
    bool current = rules->lease.armed && mg_term_compare(rules->lease.term, term) <= 0;
    int64_t kill_at = earlier(rules->lease.kill, now + UNDATED_KILL);
    bool enforced = mg_rules_enforce(rules);
    mg_lease_end(&rules->lease, term);
    if (!current) return;
    orders->ended = rules->lease.term;
    if (rules->life == MG_RUNNING && enforced && !rules->stopping)
        begin_stop(rules, orders, now, kill_at, "the agent ended the term");
}

// Whether a server without a deadline is writable. Looks once a second, and believes it after two looks.
static bool in_production(struct mg_rules *rules, const struct mg_event *event, bool look_now) {
    int64_t now = event->now;
    if (now < rules->control_next && !look_now) return false;
    bool alert = now < rules->alert_until;
    if (event->control != MG_CONTROL_PRODUCTION) {
        rules->control_suspect = false;
        rules->control_next = now + (alert ? 5 * MILLISECOND : SECOND);
        return false;
    }
    if (!rules->control_suspect && !look_now) {
        rules->control_suspect = true;
        rules->control_next = now + (alert ? 5 : 20) * MILLISECOND;
        return false;
    }
    rules->control_suspect = false;
    rules->control_next = now + SECOND;
    return true;
}

// A standby is stopped only if somebody has promoted it. `passed`: whether a deadline is armed, and has passed.
static const char *why_stop_replica(
    struct mg_rules *rules, struct mg_orders *orders, const struct mg_event *event, bool passed) {
    int64_t now = event->now;
    if (passed) {
        // The server is not writable: there is nothing to stop, but the term has ended.
        if (in_production(rules, event, true)) return "the deadline has passed";
        end_term(rules, orders, now, rules->lease.term);
        return NULL;
    }
    if (!in_production(rules, event, false)) return NULL;
    if (!rules->lease.armed) return "it is a primary without a lease";
    // Promoted by someone else while a term is armed: enforce its deadline from now on.
    rules->mode = MG_MODE_PRIMARY;
    orders->finds_primary = true;
    return NULL;
}

// A server that was adopted, or left alone during a pause, may have either role. It has a grace period to get a lease.
static const char *why_stop_unknown(
    struct mg_rules *rules, struct mg_orders *orders, const struct mg_event *event, bool passed) {
    int64_t now = event->now;
    if (rules->lease.armed ? !passed : now < rules->grace_until) return NULL;
    // A replica is looked at only once a second, so a primary that is still starting must not be taken for one.
    if (!rules->lease.armed && (event->control == MG_CONTROL_OTHER || event->control == MG_CONTROL_STALE))
        return "it is starting as a primary without a lease";
    // Whatever is not known to be a standby may accept writes in a moment.
    if (passed && event->control != MG_CONTROL_STANDBY) return "the deadline has passed";
    if (in_production(rules, event, true)) return "the lease was not renewed in time";
    if (event->control == MG_CONTROL_NO_ANSWER) {
        // No term is armed here. One late answer is no reason to stop what may be a standby.
        if (now - rules->grace_until < ANSWER_GRACE) return NULL;
        return "it has no lease, and pg_control cannot be read in time";
    }
    // Replicas are not enforced, so nothing is stopped.
    rules->mode = MG_MODE_REPLICA;
    if (rules->lease.armed) end_term(rules, orders, now, rules->lease.term);
    return NULL;
}

// Returns the reason to stop PostgreSQL, or NULL.
static const char *why_stop(
    struct mg_rules *rules, struct mg_orders *orders, const struct mg_event *event, int64_t *kill_at) {
    int64_t now = event->now;
    *kill_at = now + UNDATED_KILL;
    bool passed = rules->lease.armed && now >= rules->lease.quit;
    if (passed) *kill_at = rules->lease.kill;
    if (rules->leaving) {
        // The host is shutting down and there is no agent: first try a fast shutdown, with a time limit.
        if (rules->leaving_until == 0) {
            rules->leaving_until = now + 10 * SECOND;
            orders->interrupts = true;
        }
        if (!passed && now >= rules->leaving_until) return "the guard received SIGTERM";
    }
    switch (rules->mode) {
    case MG_MODE_BOOTSTRAP:
        if (!event->has_agent) return "the agent disconnected during bootstrap";
        return passed ? "the deadline has passed" : NULL;

    case MG_MODE_REPLICA:
        return why_stop_replica(rules, orders, event, passed);

    case MG_MODE_PROMOTING:
    case MG_MODE_PRIMARY:
    case MG_MODE_FAILSAFE:
        if (!rules->lease.armed) return "it is a primary without a lease";
        return passed ? "the deadline has passed" : NULL;

    case MG_MODE_STOPPING:
        if (passed) return "the deadline has passed";
        if (!rules->lease.armed && now >= rules->grace_until && in_production(rules, event, false))
            return "it is a primary without a lease";
        return NULL;

    case MG_MODE_RESUMED:
    case MG_MODE_ADOPTED:
        return why_stop_unknown(rules, orders, event, passed);

    case MG_MODE_PAUSED:
        // Suspended. The term may be renewed after its deadline, so it has not ended.
        if (passed) rules->lease.armed = false;
        return NULL;

    case MG_MODE_NONE:
        return NULL;
    }
    return NULL;
}

static void take_time(struct mg_rules *rules, struct mg_orders *orders, const struct mg_event *event) {
    int64_t now = event->now;
    if (rules->life == MG_SILENT) {
        if (rules->lease.armed && now >= rules->lease.quit) end_term(rules, orders, now, rules->lease.term);
        return;
    }
    if (rules->life == MG_RUNNING && !rules->stopping) {
        int64_t kill_at;
        const char *reason = why_stop(rules, orders, event, &kill_at);
        if (reason && !rules->stopping) begin_stop(rules, orders, now, kill_at, reason);
    }
    if (!rules->stopping && rules->life != MG_LEFTOVERS) return;
    if (now >= rules->kill_at) {
        orders->kills = true;
        orders->kills_first = !rules->killing;
        rules->killing = true;
    } else if (now >= rules->repeat_at) {
        orders->quits = true;
        rules->repeat_at = now + 100 * MILLISECOND;
    }
}

// Its backends keep working until they notice. So they get a signal at once and are killed soon after, and a restart finds
// no process attached to the old shared memory.
//
// A postmaster that fails to start has just forked its logging collector, which has yet to write the reason, and does not
// ignore SIGQUIT yet. So after an error the signals come later, if the lease allows that.
static void take_end(struct mg_rules *rules, struct mg_orders *orders, const struct mg_event *event) {
    int64_t now = event->now;
    bool waits =
        event->has_failed && !rules->stopping && (!rules->lease.armed || now + LOGGING_GRACE < rules->lease.quit);
    rules->life = MG_LEFTOVERS;
    int64_t kill_at = now + (waits ? LOGGING_GRACE : 0) + LEFTOVER_GRACE;
    if (rules->lease.armed) kill_at = earlier(kill_at, rules->lease.kill);
    if (rules->stopping) kill_at = earlier(kill_at, rules->kill_at);
    rules->kill_at = kill_at;
    rules->repeat_at = now + (waits ? LOGGING_GRACE : 50 * MILLISECOND);
    orders->quits = !waits;
}

static void take_silence(struct mg_rules *rules) {
    rules->life = MG_SILENT;
    rules->mode = MG_MODE_NONE;
    rules->grace_until = 0;
    rules->stopping = false;
    rules->killing = false;
    rules->kill_at = 0;
    rules->repeat_at = 0;
}

// MARK: Deadlines

static void take_offer(struct mg_rules *rules, struct mg_orders *orders, const struct mg_event *event) {
    const struct mg_offer *offer = &event->offer;
    int64_t now = event->now;
    if (mg_term_compare(offer->over, rules->lease.over) > 0) end_term(rules, orders, now, offer->over);
    // The end of a term stays in the page, together with its old values, which are not a new offer.
    if (mg_term_compare(offer->term, offer->over) <= 0) return;

    struct mg_lease before = rules->lease;
    orders->verdict = mg_lease_judge(&rules->lease, offer, now, term_may_change(rules));
    if (orders->verdict != MG_ACCEPTED) return;
    bool fresh = !before.armed || mg_term_compare(before.term, offer->term) != 0;
    // A newer term means that the older one has ended.
    if (mg_term_compare(before.term, offer->term) < 0 && !mg_term_is_none(before.term))
        mg_lease_end(&rules->lease, before.term);
    mg_lease_take(&rules->lease, offer);
    // The agent waits for this before it relies on a shorter lease.
    orders->shortens =
        !fresh && (offer->quit < before.quit || offer->kill < before.kill || offer->end < before.end);
    orders->arms = fresh || orders->shortens;
    orders->freezes = rules->lease.frozen && !before.frozen;
}

// MARK: Requests

static const char *start_objection(const struct mg_rules *rules, const struct mg_event *event) {
    if (rules->leaving) return "the guard is exiting";
    if (rules->life == MG_RUNNING) return "a postmaster is already running";
    if (rules->life == MG_LEFTOVERS) return "processes of the previous postmaster are still running";
    switch (event->mode) {
    case MG_MODE_BOOTSTRAP:
    case MG_MODE_REPLICA:
    case MG_MODE_PAUSED:
        return NULL;
    case MG_MODE_PRIMARY:
    case MG_MODE_FAILSAFE:
        if (!armed_for(rules, event->term, event->now)) return "no deadline is armed for this term";
        return rules->lease.frozen ? "the term's deadlines are frozen" : NULL;
    default:
        return "PostgreSQL cannot be started in this mode";
    }
}

static const char *adoption_objection(const struct mg_rules *rules, const struct mg_event *event) {
    if (rules->leaving) return "the guard is exiting";
    if (rules->life != MG_SILENT) return "PostgreSQL processes are still running";
    switch (event->mode) {
    case MG_MODE_REPLICA:
    case MG_MODE_PAUSED:
        return NULL;
    case MG_MODE_PRIMARY:
        return armed_for(rules, event->term, event->now) ? NULL : "no deadline is armed for this term";
    case MG_MODE_ADOPTED:
        if (event->duration > 0 && event->duration <= rules->lease.longest) return NULL;
        return "the grace period is out of range";
    default:
        return "a server cannot be adopted in this mode";
    }
}

static bool is_no_primary(enum mg_control control) {
    return control == MG_CONTROL_OTHER || control == MG_CONTROL_STANDBY;
}

// Whether the postmaster may be promoted. During a pause the mode does not distinguish a replica from a primary.
static bool is_replica(const struct mg_rules *rules, const struct mg_event *event) {
    switch (rules->mode) {
    case MG_MODE_REPLICA:
    case MG_MODE_PROMOTING:
    case MG_MODE_ADOPTED:
    case MG_MODE_BOOTSTRAP:
        return true;
    case MG_MODE_PAUSED:
        return is_no_primary(event->control);
    default:
        return false;
    }
}

static const char *promotion_objection(const struct mg_rules *rules, const struct mg_event *event) {
    if (rules->life != MG_RUNNING) return "no postmaster is running";
    if (rules->stopping) return "PostgreSQL is being stopped";
    if (!is_replica(rules, event)) return "PostgreSQL is not a replica";
    if (!armed_for(rules, event->term, event->now)) return "no deadline is armed for this term";
    if (rules->lease.frozen) return "the term's deadlines are frozen";
    if (rules->lease.quit - event->now < rules->lease.granted / 8) return "too little of the lease is left";
    return NULL;
}

static const char *mode_objection(const struct mg_rules *rules, const struct mg_event *event) {
    enum mg_mode from = rules->mode, to = event->mode;
    if (rules->stopping) return "PostgreSQL is being stopped";
    if (to == MG_MODE_NONE) return rules->life == MG_SILENT ? NULL : "PostgreSQL processes are still running";
    if (rules->life != MG_RUNNING) return "no postmaster is running";
    if (to == from) return NULL;
    // After its shutdown checkpoint, a server is watched like a standby, so that its last archive_command can finish.
    if (from == MG_MODE_STOPPING && to != MG_MODE_REPLICA) return "PostgreSQL is being stopped";
    switch (to) {
    case MG_MODE_REPLICA:
        if (from == MG_MODE_PROMOTING) return "the promote signal has already been sent";
        if (from == MG_MODE_BOOTSTRAP) return "a bootstrap can only end as a primary";
        if (event->control == MG_CONTROL_NO_ANSWER) return "pg_control cannot be read in time";
        return is_no_primary(event->control) ? NULL : "PostgreSQL is a primary";
    case MG_MODE_PRIMARY:
    case MG_MODE_FAILSAFE:
        return armed_for(rules, event->term, event->now) ? NULL : "no deadline is armed for this term";
    case MG_MODE_STOPPING:
        return NULL;
    case MG_MODE_PAUSED:
        if (from == MG_MODE_PROMOTING || from == MG_MODE_BOOTSTRAP) return "a promotion or bootstrap is running";
        return NULL;
    case MG_MODE_RESUMED:
        if (from != MG_MODE_PAUSED) return "the cluster was not paused";
        if (event->duration > 0 && event->duration <= rules->lease.longest) return NULL;
        return "the grace period is out of range";
    default:
        return "this mode cannot be requested";
    }
}

static void take_mode(struct mg_rules *rules, const struct mg_event *event) {
    enum mg_mode from = rules->mode;
    // A repeated request changes nothing, and does not restart a grace period.
    if (from == event->mode) return;
    rules->mode = event->mode;
    if (event->mode == MG_MODE_STOPPING) {
        // A stop changes no other rule: what was suspended stays suspended, and a grace period continues.
        if (from == MG_MODE_PAUSED) rules->lease.armed = false;
        rules->lease.frozen = rules->lease.armed;
        if (from == MG_MODE_PAUSED) rules->grace_until = INT64_MAX;
    } else {
        rules->grace_until = event->mode == MG_MODE_RESUMED ? event->now + event->duration : 0;
    }
    if (event->mode == MG_MODE_REPLICA) rules->control_next = event->now;
}

static void run_in(struct mg_rules *rules, const struct mg_event *event) {
    take_silence(rules);
    rules->life = MG_RUNNING;
    rules->mode = event->mode;
    rules->control_suspect = false;
    rules->alert_until = 0;
}

struct mg_orders mg_rules_take(struct mg_rules *rules, const struct mg_event *event) {
    struct mg_orders orders = {0};
    int64_t now = event->now;
    switch (event->kind) {
    case MG_EVENT_TIME: take_time(rules, &orders, event); break;
    case MG_EVENT_OFFER: take_offer(rules, &orders, event); break;
    case MG_EVENT_AGENT:
        // A bootstrap belongs to the agent that started it.
        if (rules->life == MG_RUNNING && rules->mode == MG_MODE_BOOTSTRAP && !rules->stopping)
            begin_stop(rules, &orders, now, now + UNDATED_KILL, "the agent was replaced during bootstrap");
        rules->lease.longest = earlier(event->duration, LONGEST_TERM);
        break;
    case MG_EVENT_ASK_START: orders.refusal = start_objection(rules, event); break;
    case MG_EVENT_STARTED:
        run_in(rules, event);
        rules->control_next = now + SECOND;
        break;
    case MG_EVENT_ASK_ADOPTION: orders.refusal = adoption_objection(rules, event); break;
    case MG_EVENT_ADOPTED:
        run_in(rules, event);
        if (event->mode == MG_MODE_ADOPTED) rules->grace_until = now + event->duration;
        rules->control_next = now;
        break;
    case MG_EVENT_ASK_PROMOTION: orders.refusal = promotion_objection(rules, event); break;
    case MG_EVENT_PROMOTING:
        rules->mode_before = rules->mode;
        rules->mode = MG_MODE_PROMOTING;
        break;
    case MG_EVENT_NOT_PROMOTED: rules->mode = rules->mode_before; break;
    case MG_EVENT_MODE:
        orders.refusal = mode_objection(rules, event);
        if (!orders.refusal) take_mode(rules, event);
        break;
    case MG_EVENT_STOP:
        if (rules->life == MG_RUNNING && !rules->stopping) {
            int64_t kill_at = now + (event->duration > 0 && event->duration < LONGEST_TERM ? event->duration : 0);
            if (rules->lease.armed) kill_at = earlier(kill_at, rules->lease.kill);
            begin_stop(rules, &orders, now, kill_at, "the agent requested it");
        }
        break;
    case MG_EVENT_ALERT:
        rules->alert_until = now + 3 * SECOND;
        rules->control_next = now;
        break;
    case MG_EVENT_LEAVING: rules->leaving = true; break;
    case MG_EVENT_POSTMASTER_ENDED: take_end(rules, &orders, event); break;
    case MG_EVENT_SILENT: take_silence(rules); break;
    }
    return orders;
}

// MARK: What the guard needs besides

bool mg_rules_read_control(const struct mg_rules *rules, const struct mg_event *event) {
    if (rules->life != MG_RUNNING || rules->stopping) return false;
    if (event->kind == MG_EVENT_ASK_PROMOTION) return rules->mode == MG_MODE_PAUSED;
    if (event->kind == MG_EVENT_MODE) return event->mode == MG_MODE_REPLICA;
    if (event->kind != MG_EVENT_TIME) return false;
    bool passed = rules->lease.armed && event->now >= rules->lease.quit;
    switch (rules->mode) {
    case MG_MODE_REPLICA: return passed || event->now >= rules->control_next;
    case MG_MODE_STOPPING:
        return !rules->lease.armed && event->now >= rules->grace_until && event->now >= rules->control_next;
    case MG_MODE_RESUMED:
    case MG_MODE_ADOPTED: return rules->lease.armed ? passed : event->now >= rules->grace_until;
    default: return false;
    }
}

bool mg_rules_poll_control(const struct mg_rules *rules) {
    if (rules->life != MG_RUNNING) return false;
    return rules->mode == MG_MODE_REPLICA || (rules->mode == MG_MODE_STOPPING && !rules->lease.armed);
}

int64_t mg_rules_own_end(const struct mg_rules *rules, int64_t now) {
    if (rules->life == MG_SILENT) return 0;
    if (rules->stopping || rules->life == MG_LEFTOVERS) {
        // From K on, the guard is awake and killing PostgreSQL; the timer stays a little ahead.
        int64_t soonest = now + 200 * MILLISECOND;
        return (rules->kill_at > soonest ? rules->kill_at : soonest) + OWN_END_GRACE;
    }
    return mg_rules_enforce(rules) && rules->lease.armed ? rules->lease.quit + OWN_END_GRACE : 0;
}

int64_t mg_rules_next(const struct mg_rules *rules, int64_t now) {
    int64_t next = rules->lease.armed ? rules->lease.quit : INT64_MAX;
    if (rules->life == MG_RUNNING && !rules->stopping) {
        bool hurries = rules->control_suspect || (now < rules->alert_until && mg_rules_poll_control(rules));
        if (hurries) next = earlier(next, rules->control_next);
        if (rules->grace_until > now) next = earlier(next, rules->grace_until);
        bool has_grace = rules->mode == MG_MODE_RESUMED || rules->mode == MG_MODE_ADOPTED;
        if (has_grace && !rules->lease.armed && now >= rules->grace_until) next = earlier(next, now + ANSWER_INTERVAL);
        if (rules->leaving_until > now) next = earlier(next, rules->leaving_until);
    }
    if ((rules->stopping || rules->life == MG_LEFTOVERS) && rules->kill_at > now) next = earlier(next, rules->kill_at);
    return next;
}
