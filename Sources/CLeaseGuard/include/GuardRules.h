// The guard's rules: a state and an event give the next state and orders. They read no clock and no file and send no signal,
// so the simulator runs the same rules as the guard.
#ifndef GUARDRULES_H
#define GUARDRULES_H

#include "CLeaseGuard.h"

enum mg_life {
    MG_SILENT,     // no PostgreSQL process is left
    MG_RUNNING,    // there is a postmaster
    MG_LEFTOVERS,  // the postmaster has ended, but some of its processes have not
};

// What pg_control says of the server.
enum mg_control {
    MG_CONTROL_UNREADABLE,
    MG_CONTROL_STALE,  // it describes the run before this one
    MG_CONTROL_OTHER,    // it accepts no writes now, and may soon: a primary in crash recovery, for example
    MG_CONTROL_STANDBY,
    MG_CONTROL_PRODUCTION,
    MG_CONTROL_NO_ANSWER,  // its file system has not answered in time
};

struct mg_rules {
    struct mg_lease lease;
    enum mg_life life;
    enum mg_mode mode;
    enum mg_mode mode_before;  // the one before a promotion, whose signal may fail
    int64_t grace_until;       // resumed, adopted: allowed without a term until then
    bool leaving;              // the guard received SIGTERM
    int64_t leaving_until;     // wait for PostgreSQL's fast shutdown until then; 0: not asked yet
    bool stopping;             // SIGQUIT was sent, and nothing cancels that
    bool killing;
    int64_t kill_at;
    int64_t repeat_at;      // when to send SIGQUIT again, to new processes
    int64_t control_next;   // next look at pg_control
    bool control_suspect;   // it said "in production" once
    int64_t alert_until;    // another program is promoting the server: look often until then
};

enum mg_event_kind {
    MG_EVENT_TIME,             // time has passed
    MG_EVENT_OFFER,            // the agent's page has another offer
    MG_EVENT_AGENT,            // an agent connects; `duration` is the longest lease that it may offer
    MG_EVENT_ASK_START,        // may PostgreSQL start in `mode`, for `term`?
    MG_EVENT_STARTED,          // it runs
    MG_EVENT_ASK_ADOPTION,     // may the guard adopt a running server in `mode`, for `term`?
    MG_EVENT_ADOPTED,
    MG_EVENT_ASK_PROMOTION,    // may it be promoted for `term`?
    MG_EVENT_PROMOTING,        // the signal is about to be sent
    MG_EVENT_NOT_PROMOTED,     // it could not be sent
    MG_EVENT_MODE,             // the agent wants `mode`
    MG_EVENT_STOP,             // the agent wants an immediate stop, and SIGKILL after `duration`
    MG_EVENT_ALERT,            // another program may be promoting the server
    MG_EVENT_LEAVING,          // the guard received SIGTERM, and no agent decides
    MG_EVENT_POSTMASTER_ENDED,
    MG_EVENT_SILENT,           // the last process has ended
};

struct mg_event {
    enum mg_event_kind kind;
    int64_t now;
    struct mg_offer offer;
    enum mg_mode mode;
    struct mg_term term;
    int64_t duration;
    enum mg_control control;  // only if `mg_rules_read_control` asks for it
    bool has_agent;           // an agent is connected
    bool has_failed;          // the postmaster has exited by itself, with an error
};

// What the guard has to do now, in this order.
struct mg_orders {
    const char *refusal;      // the answer to a request; NULL: it is granted
    enum mg_verdict verdict;  // what became of an offer
    struct mg_term ended;     // this term is over; (0, 0): none
    bool arms;                // new deadlines are in effect: set the timer, then tell the agent
    bool shortens;            // they are earlier than before in the same term
    bool freezes;             // the deadlines cannot change any more
    bool finds_primary;       // another program has promoted the server while a term is armed
    bool interrupts;          // send SIGINT to the postmaster, for a fast shutdown
    const char *stops;        // a stop begins, because of this
    bool quits;               // send SIGQUIT to all processes
    bool kills;               // send SIGKILL to all processes
    bool kills_first;         // for the first time
};

struct mg_orders mg_rules_take(struct mg_rules *rules, const struct mg_event *event);

// Whether the rules look at pg_control when they take this event.
bool mg_rules_read_control(const struct mg_rules *rules, const struct mg_event *event);
// Whether PostgreSQL will be stopped at the deadline.
bool mg_rules_enforce(const struct mg_rules *rules);
// Whether the mode has pg_control read once a second.
bool mg_rules_poll_control(const struct mg_rules *rules);
// When the guard must have woken again, or the kernel ends it, and PostgreSQL with it; 0: never.
int64_t mg_rules_own_end(const struct mg_rules *rules, int64_t now);
// When time alone may change something; INT64_MAX: never.
int64_t mg_rules_next(const struct mg_rules *rules, int64_t now);

#endif
