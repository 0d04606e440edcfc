// The agent's requests. Each gets one answer: done, or refused with the reason.
#define _GNU_SOURCE
#include "guard.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define ARGUMENTS 1024
#define ENVIRONMENT 4096
// How long a request waits for the data directory: as long as the agent waits for the answer.
#define START_PATIENCE (5 * SECOND)
#define PATIENCE (2 * SECOND)

static char blob[MG_BLOB_LIMIT];
static char *arguments[ARGUMENTS + 1];
static char *environment[ENVIRONMENT + 1];

static const char *mode_name(uint32_t mode) {
    static const char *const names[] = {"none",     "bootstrap", "replica", "promoting", "primary",
                                        "failsafe", "stopping",  "paused",  "resumed",   "adopted"};
    return mode < sizeof names / sizeof *names ? names[mode] : "unknown";
}

// The rules' answer to a request: why not, or NULL.
static const char *ask(enum mg_event_kind kind, const struct mg_request *request, int64_t now) {
    return orders_take((struct mg_event){
                           .kind = kind, .now = now, .mode = request->mode, .term = request->term,
                           .duration = request->duration})
        .refusal;
}

// Why a request is refused after its errand, or NULL.
static const char *objection(enum errand_result result, const struct errand *errand) {
    if (result == ERRAND_NOT_BEGUN) return "an earlier request still waits for the data directory, or fork failed";
    if (result == ERRAND_UNKNOWN) return "the file system of the data directory does not answer";
    return errand->objection[0] ? errand->objection : NULL;
}

// Examines the data directory of the next server, and remembers it. Returns NULL or the error.
static const char *take_directory(
    void (*work)(struct errand *), struct errand *errand, int64_t patience, int64_t *now) {
    errand->watch = guard.watch;
    const char *wrong = objection(errand_run(work, errand, patience, now), errand);
    guard.watch = errand->watch;
    if (wrong) return wrong;
    guard.postmaster.identity = errand->identity;
    guard.postmaster.control = errand->control;
    snprintf(guard.postmaster.directory_path, sizeof guard.postmaster.directory_path, "%s", errand->directory);
    return NULL;
}

// MARK: start

// Splits the blob into its NUL-terminated strings. Its content is not trusted.
static bool split_blob(size_t length, uint32_t argument_count, uint32_t environment_count, char *paths[4]) {
    size_t at = 0;
    uint32_t total = 4 + argument_count + environment_count;
    for (uint32_t i = 0; i < total; i++) {
        if (at >= length) return false;
        char *end = memchr(blob + at, 0, length - at);
        if (!end) return false;
        if (i < 4) paths[i] = blob + at;
        else if (i < 4 + argument_count) arguments[i - 4] = blob + at;
        else environment[i - 4 - argument_count] = blob + at;
        at = (size_t)(end - blob) + 1;
    }
    arguments[argument_count] = NULL;
    environment[environment_count] = NULL;
    return at == length;
}

static const char *read_blob(const struct mg_request *request, const int *descriptors, int count, char *paths[4]) {
    if (count != 1) return "no argument block was sent";
    if (request->blob_length == 0 || request->blob_length > MG_BLOB_LIMIT) return "the argument block is too long";
    if (request->arguments == 0 || request->arguments > ARGUMENTS || request->environment > ENVIRONMENT)
        return "too many or too few arguments or variables";
    // Read it instead of mapping it, because the sender could shrink the file.
    size_t length = 0;
    while (length < request->blob_length) {
        ssize_t step = pread(descriptors[0], blob + length, request->blob_length - length, (off_t)length);
        if (step < 0 && errno == EINTR) continue;
        if (step <= 0) return "cannot read the argument block";
        length += (size_t)step;
    }
    return split_blob(length, request->arguments, request->environment, paths) ? NULL
                                                                               : "the argument block is malformed";
}

// Why PostgreSQL may not become writable without the watchdog, or NULL.
static const char *watchdog_wrong(int64_t now, char *text, size_t capacity) {
    const char *reason = watchdog_objection(now);
    if (!reason) return NULL;
    snprintf(text, capacity, "the required watchdog cannot be used: %s", reason);
    return text;
}

static void handle_start(const struct mg_request *request, const int *descriptors, int count, int64_t *now) {
    char *paths[4];
    char text[384];
    struct errand errand = {0};
    const char *wrong = ask(MG_EVENT_ASK_START, request, *now);
    if (!wrong) wrong = read_blob(request, descriptors, count, paths);
    if (!wrong && paths[0][0] != '/') wrong = "the executable is not an absolute path";
    if (!wrong) {
        errand.executable = paths[0];
        errand.directory = paths[3];
        wrong = take_directory(data_prepare_start, &errand, START_PATIENCE, now);
    }
    // The term may have ended meanwhile.
    if (!wrong) wrong = ask(MG_EVENT_ASK_START, request, *now);
    if (!wrong && (request->mode == MG_MODE_PRIMARY || request->mode == MG_MODE_FAILSAFE))
        wrong = watchdog_wrong(*now, text, sizeof text);
    if (wrong) {
        agent_reply(&request->header, true, 0, wrong);
        return;
    }
    int64_t until = *now + 500 * MILLISECOND;
    if (guard.rules.lease.armed && guard.rules.lease.quit < until) until = guard.rules.lease.quit;
    const char *log = paths[2][0] ? paths[2] : guard.postgres_log;
    if (process_start(paths[0], paths[1], log, arguments, environment, until, text, sizeof text) != STARTED) {
        agent_reply(&request->header, true, 0, text);
        return;
    }
    ask(MG_EVENT_STARTED, request, mg_boottime());
    note("postmaster %d started as %s in %s", (int)guard.postmaster.pid, mode_name(guard.rules.mode), paths[3]);
    agent_reply(&request->header, false, guard.postmaster.pid, "");
    agent_report(MG_REPORT_STARTED, guard.postmaster.pid, 0, "");
}

// MARK: promote

static void handle_promote(const struct mg_request *request, const char *path, int64_t *now) {
    char text[384];
    const char *wrong = ask(MG_EVENT_ASK_PROMOTION, request, *now);
    if (!wrong) wrong = watchdog_wrong(*now, text, sizeof text);
    if (wrong) {
        agent_reply(&request->header, true, 0, wrong);
        return;
    }
    // Enforce the deadline before the file exists, because PostgreSQL may become writable at any moment after that.
    ask(MG_EVENT_PROMOTING, request, *now);
    struct errand errand = {.directory = path};
    enum errand_result result = errand_run(data_create_promote_file, &errand, PATIENCE, now);
    wrong = objection(result, &errand);
    if (wrong && result != ERRAND_UNKNOWN) {
        if (guard.rules.mode == MG_MODE_PROMOTING) ask(MG_EVENT_NOT_PROMOTED, request, *now);
        agent_reply(&request->header, true, 0, wrong);
        return;
    }
    // A term that has ended meanwhile has begun a stop.
    if (!wrong && (guard.rules.stopping || *now >= guard.rules.lease.quit)) wrong = "the term has ended";
    if (!wrong && process_signal_postmaster(SIGUSR1) != 0) wrong = "the postmaster has ended";
    if (wrong) {
        // The file may exist, so the deadline stays enforced. A refusal would tell the agent that nothing has happened;
        // without an answer it knows that the outcome is open.
        note("did not send the promote signal: %s", wrong);
        return;
    }
    note("sent the promote signal in term %u.%llu", request->term.era, (unsigned long long)request->term.number);
    agent_reply(&request->header, false, guard.postmaster.pid, "");
}

// MARK: mode

static void handle_mode(const struct mg_request *request, int64_t now) {
    enum mg_mode from = guard.rules.mode;
    const char *wrong = ask(MG_EVENT_MODE, request, now);
    if (!wrong && from != request->mode)
        note("mode changed to %s from %s", mode_name(request->mode), mode_name(from));
    agent_reply(&request->header, wrong != NULL, wrong ? 0 : guard.postmaster.pid, wrong ? wrong : "");
}

// MARK: adopt

static void handle_adopt(const struct mg_request *request, const char *path, int64_t *now) {
    char text[128];
    int pidfd = -1;
    // The server is already running, so no bytes of its control file describe an earlier run.
    struct errand errand = {.directory = path, .pid = request->pid, .start_time = request->start_time};
    const char *wrong = ask(MG_EVENT_ASK_ADOPTION, request, *now);
    if (!wrong && (request->pid <= 1 || request->pid == guard.pid)) wrong = "this is not a valid process ID";
    // Open the pidfd first, so that all further checks are about the same process.
    if (!wrong && (pidfd = mg_pidfd_open(request->pid)) < 0) {
        snprintf(text, sizeof text, "process %d: %s", request->pid, strerror(errno));
        wrong = text;
    }
    if (!wrong) wrong = take_directory(data_prepare_adoption, &errand, PATIENCE, now);
    if (!wrong && mg_pidfd_signal(pidfd, 0) != 0) wrong = "cannot send signals to the process";
    // The term may have ended meanwhile.
    if (!wrong) wrong = ask(MG_EVENT_ASK_ADOPTION, request, *now);
    if (wrong) {
        if (pidfd >= 0) close(pidfd);
        agent_reply(&request->header, true, 0, wrong);
        return;
    }
    guard.postmaster.pid = request->pid;
    guard.postmaster.pidfd = pidfd;
    guard.postmaster.adopted = true;
    guard.postmaster.start_time = errand.start_time;
    ask(MG_EVENT_ADOPTED, request, *now);
    note("adopted postmaster %d as %s in %s", request->pid, mode_name(guard.rules.mode), path);
    agent_reply(&request->header, false, request->pid, "");
}

// MARK: The others

static void handle_signal(const struct mg_request *request, int64_t *now) {
    struct errand errand = {.directory = guard.postmaster.directory_path};
    const char *wrong = NULL;
    switch (request->signal) {
    case SIGINT:
    case SIGTERM:
    case SIGQUIT:
    case SIGHUP:
    case SIGUSR1:
    case SIGKILL:
        break;
    default:
        wrong = "this signal is not supported";
    }
    // If the promote file exists, SIGUSR1 promotes, without the armed deadline that a promotion needs.
    if (!wrong && request->signal == SIGUSR1 && guard.rules.life == MG_RUNNING)
        wrong = objection(errand_run(data_forbid_promote_file, &errand, PATIENCE, now), &errand);
    if (!wrong && guard.rules.life != MG_RUNNING) wrong = "no postmaster is running";
    if (!wrong && process_signal_postmaster(request->signal) != 0) wrong = strerror(errno);
    if (!wrong) note("sent signal %d to postmaster %d", request->signal, (int)guard.postmaster.pid);
    agent_reply(&request->header, wrong != NULL, guard.postmaster.pid, wrong ? wrong : "");
}

static void handle_stop(const struct mg_request *request, int64_t now) {
    ask(MG_EVENT_STOP, request, now);
    agent_reply(&request->header, false, 0, "");
}

static void handle_watchdog(const struct mg_request *request, const char *path, int64_t now) {
    if (path[0] && (path[0] != '/' || request->duration <= 0 || request->duration > LONGEST_TERM)) {
        agent_reply(&request->header, true, 0, "the device's path or timeout is not valid");
        return;
    }
    watchdog_configure(path, request->duration, request->mode != 0);
    agent_reply(&request->header, false, 0, watchdog_failure(now));
}

static void handle_leave(const struct mg_request *request) {
    if (guard.rules.life != MG_SILENT) {
        agent_reply(&request->header, true, 0, "PostgreSQL processes are still running");
        return;
    }
    guard.leave = true;
    agent_reply(&request->header, false, 0, "");
}

int64_t request_handle(
    const struct mg_request *request, const char *text, const int *descriptors, int count, int64_t now) {
    // Use an offer that the agent wrote to the page before it sent the request.
    orders_take_page(now);
    switch (request->header.type) {
    case MG_START: handle_start(request, descriptors, count, &now); break;
    case MG_SIGNAL: handle_signal(request, &now); break;
    case MG_PROMOTE: handle_promote(request, text, &now); break;
    case MG_SET_MODE: handle_mode(request, now); break;
    case MG_ADOPT: handle_adopt(request, text, &now); break;
    case MG_QUERY: agent_reply(&request->header, false, guard.postmaster.pid, ""); break;
    case MG_LEAVE: handle_leave(request); break;
    case MG_STOP: handle_stop(request, now); break;
    case MG_WATCHDOG: handle_watchdog(request, text, now); break;
    default: agent_reply(&request->header, true, 0, "unknown request");
    }
    return now;
}
