// The guard's state and its parts. One thread, one static instance, no allocation after the start.
//
// After its start the guard uses no file outside /proc, /sys and /dev, because a disk may hang: see helper.c.
#ifndef GUARD_H
#define GUARD_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <time.h>

#include "CLeaseGuard.h"

#define MILLISECOND 1000000ll
#define SECOND 1000000000ll

#define IDLE_END (30 * SECOND)
#define HELLO_LIMIT (2 * SECOND)
#define LONGEST_TERM (3600 * SECOND)
#define STRANGERS 4
#define NEVER INT64_MAX

struct agent {
    int descriptor;  // -1: none
    pid_t pid;
    struct mg_page *page;
    int page_descriptor;
    int event;
    uint64_t seen;  // sequence of the last offer that was checked
    enum mg_verdict verdict;
    uint64_t sequence;  // of the packets that we send
};

struct stranger {
    int descriptor;  // connected, has not said hello; -1: free
    int64_t since;
};

struct file_identity {
    dev_t device;
    ino_t inode;
};

static inline bool is_same_file(struct file_identity one, struct file_identity other) {
    return one.device == other.device && one.inode == other.inode;
}

// What all processes of one server have in common.
struct server_identity {
    struct file_identity executable;
    struct file_identity directory;
};

// The beginning of pg_control.
struct control_bytes {
    ssize_t length;  // 0 or less: it could not be read
    unsigned char bytes[512];
};

struct postmaster {
    pid_t pid;
    int pidfd;  // adopted only, -1 otherwise
    bool adopted;
    uint64_t start_time;
    struct server_identity identity;
    char directory_path[MG_DIRECTORY_LIMIT];
    struct control_bytes control;  // as it was before the start
};

struct guard {
    const char *state_path;
    const char *postgres_log;
    int64_t tick;  // maximum length of a round, 0: by the rules
    int state;     // the state directory
    int lock;
    int listener;
    int signals;
    int wake;
    int files;  // events of the data directory's files; -1: none
    int watch;  // the data directory's number in `files`; -1: none
    timer_t own_end;
    int64_t own_end_at;  // 0: disarmed
    pid_t pid;
    uint32_t degraded;
    int nice_before;

    struct agent agent;
    struct stranger strangers[STRANGERS];
    struct postmaster postmaster;
    struct mg_rules rules;
    int64_t idle_since;  // 0: not idle
    uint64_t rounds;
    bool child_ended;  // SIGCHLD was received since the last reaping
    bool killed;       // every process of PostgreSQL that is left has a pending SIGKILL
    bool leave;
};

extern struct guard guard;

// main.c
enum { EXIT_USAGE = 2 };

// leash.c
// Becomes the program `words[0]`, with the arguments that follow. It ends when the agent ends. Returns an exit status if that
// fails.
int leash_run(pid_t agent, char **words);

// helper.c
struct helper {
    pid_t pid;  // 0: none
    int channel;
};
enum helper_start { HELPER_FAILED, HELPER_STARTED, HELPER_CHILD };
// Returns twice, as fork does. Of the guard's descriptors the child has only the first three and `kept`.
enum helper_start helper_start(struct helper *helper, const char *name, int kept);
// Kills it, and does not wait for its end.
void helper_dismiss(struct helper *helper);
void helper_reap(void);
bool helper_exists(pid_t pid);
// Until when the guard may wait for a helper without doing anything else.
int64_t helper_limit(int64_t patience);

// What a request needs from the data directory. The helper works on a copy, and sends it back.
struct errand {
    const char *directory;
    const char *executable;
    pid_t pid;
    uint64_t start_time;
    int watch;
    struct server_identity identity;
    struct control_bytes control;
    char objection[128];  // why the request is refused; empty: it is not
};
enum errand_result {
    ERRAND_DONE,
    ERRAND_NOT_BEGUN,
    ERRAND_UNKNOWN,  // no answer in time: the work may have been done, or may yet be
};
// Runs `work` in a new helper. The guard goes on enforcing deadlines meanwhile, so `now` and the rules' state move on.
enum errand_result errand_run(void (*work)(struct errand *), struct errand *errand, int64_t patience, int64_t *now);

// What the rules need from the data directory.
struct data_facts {
    struct control_bytes control;
    pid_t successor;
};
// Asks the helper that reads the running server's files. Returns false if it does not answer in time; `facts` then has its
// latest answer to an earlier question, or is unchanged.
bool reader_ask(struct data_facts *facts, bool wants_successor, int64_t patience);
void reader_stop(void);

// data.c: only for helpers
void data_read(struct data_facts *facts, bool wants_successor);
void data_close(void);
void data_prepare_start(struct errand *errand);
void data_prepare_adoption(struct errand *errand);
void data_create_promote_file(struct errand *errand);
void data_forbid_promote_file(struct errand *errand);

// log.c
// In the state directory while the device is on. If the guard is killed, the next one turns the device off.
#define WATCHDOG_MARKER "watchdog.on"
bool log_start(void);
// Waits until everything is written, at most until then.
void log_finish(int64_t until);
// Writes one line to stderr (guard.log): time, process ID, text. Never waits.
void note(const char *format, ...) __attribute__((format(printf, 1, 2)));
// Returns the error number if the marker cannot be written. A disk that is late is no error.
int log_mark_watchdog(const char *device);
void log_unmark_watchdog(void);

// process.c
enum start_result { STARTED, START_FAILED };
enum start_result process_start(
    const char *executable, const char *directory, const char *log, char *const *arguments, char *const *environment,
    int64_t until, char *reason, size_t capacity);
void process_check_children_file(void);
// Sends a signal to the postmaster, then to all descendants of the guard (or all processes of the adopted server).
void process_signal_all(int signal);
// Sends SIGKILL in the same way. Returns true if it has found the same processes as the call before, and so has missed none.
bool process_kill_all(bool is_first);
// Sends a signal only to the postmaster. Returns 0 or -1.
int process_signal_postmaster(int signal);
// Reaps ended children. Sets `exited` and `status` if the postmaster is among them. Returns whether no child is left.
bool process_reap(bool *exited, int *status);
// Returns a running process of this server (same executable and working directory), if there is one.
pid_t process_find(const struct server_identity *identity);
bool process_identify(pid_t pid, struct server_identity *identity);

// control.c
void control_forget(void);
enum mg_control control_read(void);
// The postmaster that another program has started since the adopted one ended; 0: none.
pid_t control_successor(void);
// Reads the events of the data directory, which tell of a promotion by another program.
void control_hear(int64_t now);

// orders.c
// Tells the rules what has happened, and does what they order. Returns the orders, which answer a request.
struct mg_orders orders_take(struct mg_event event);
void orders_take_page(int64_t now);
void orders_supervise(int64_t now);
// Reads the page, enforces the deadlines, feeds the watchdog, and shows the agent that the guard runs.
void orders_round(int64_t now);
void orders_set_own_end(int64_t now);
int64_t orders_next(int64_t now);
bool orders_create_own_end(void);

// agent.c
void agent_accept(int64_t now);
void agent_hear(int index, int64_t now);
void agent_read(int64_t now);
void agent_drop(const char *reason);
void agent_expire(int64_t now);
void agent_report(enum mg_report kind, int pid, int wait_status, const char *text);
void agent_reply(const struct mg_header *request, bool refused, int pid, const char *text);
bool agent_send(const struct mg_message *message, const char *text, const int *descriptors, int count);
void agent_publish(int64_t now);

// requests.c
// Returns the time after it, which is later if the request has waited for a disk.
int64_t request_handle(
    const struct mg_request *request, const char *text, const int *descriptors, int count, int64_t now);

// watchdog.c
// Reads which device the last guard has left on. Only at the start.
void watchdog_read_marker(void);
// An empty path means none. `longest` is the longest timeout that the device may have.
void watchdog_configure(const char *path, int64_t longest, bool required);
// Why the device cannot be used; empty if it can, or if there is none.
const char *watchdog_failure(int64_t now);
// Turns the device on before PostgreSQL becomes writable. Returns why a required one cannot be used, else NULL.
const char *watchdog_objection(int64_t now);
// Whether a device that cannot be turned off needs this guard.
bool watchdog_is_kept(void);
void watchdog_tend(int64_t now);
// When it must be fed next.
int64_t watchdog_next(int64_t now);

#endif
