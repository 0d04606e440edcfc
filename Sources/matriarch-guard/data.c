// Everything that uses the data directory. It runs in the guard's helpers, because each of these calls may wait for a disk.
#define _GNU_SOURCE
#include "guard.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

static int directory = -1;
static int control_file = -1;

void data_close(void) {
    if (directory >= 0) close(directory);
    if (control_file >= 0) close(control_file);
    directory = control_file = -1;
}

static bool open_directory(const char *path, struct file_identity *identity) {
    struct stat status;
    data_close();
    directory = mg_open_directory(path);
    if (directory < 0 || fstat(directory, &status) != 0) return false;
    *identity = (struct file_identity){status.st_dev, status.st_ino};
    return true;
}

// Fails if the path does not lead to the running server's directory.
static bool open_servers_directory(const char *path) {
    struct file_identity identity;
    if (open_directory(path, &identity) && is_same_file(identity, guard.postmaster.identity.directory)) return true;
    data_close();
    return false;
}

// PostgreSQL writes the file in place while it runs, so it is kept open. If it was replaced by hand, it is opened again.
static void read_control(struct control_bytes *control) {
    struct stat status;
    if (control_file >= 0 && (fstat(control_file, &status) != 0 || status.st_nlink == 0)) {
        close(control_file);
        control_file = -1;
    }
    if (control_file < 0) control_file = openat(directory, "global/pg_control", O_RDONLY | O_CLOEXEC);
    do {
        control->length = pread(control_file, control->bytes, sizeof control->bytes, 0);
    } while (control->length < 0 && errno == EINTR);
}

static pid_t read_successor(void) {
    char text[16];
    int file = openat(directory, "postmaster.pid", O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (file < 0) return 0;
    ssize_t length = read(file, text, sizeof text - 1);
    close(file);
    if (length <= 0) return 0;
    text[length] = 0;
    pid_t pid = (pid_t)atoi(text);
    return pid > 1 && mg_start_time(pid) > guard.postmaster.start_time ? pid : 0;
}

void data_read(struct data_facts *facts, bool wants_successor) {
    if (directory < 0 && !open_servers_directory(guard.postmaster.directory_path)) return;
    read_control(&facts->control);
    if (wants_successor) facts->successor = read_successor();
}

// MARK: Errands

#define OBJECT(errand, ...) ((void)snprintf((errand)->objection, sizeof(errand)->objection, __VA_ARGS__))

// Opens the directory of the next server. A promotion by another program begins with the file "promote", and removes
// "standby.signal" just before the server accepts writes, so the guard hears of both.
static bool take_directory(struct errand *errand) {
    if (errand->directory[0] != '/') {
        OBJECT(errand, "the data directory is not an absolute path");
    } else if (!open_directory(errand->directory, &errand->identity.directory)) {
        OBJECT(errand, "cannot open the data directory");
    } else {
        if (errand->watch >= 0) inotify_rm_watch(guard.files, errand->watch);
        errand->watch =
            inotify_add_watch(guard.files, errand->directory, IN_CREATE | IN_MOVED_TO | IN_DELETE | IN_ONLYDIR);
    }
    return !errand->objection[0];
}

void data_prepare_start(struct errand *errand) {
    struct stat executable;
    if (!take_directory(errand)) return;
    read_control(&errand->control);
    if (stat(errand->executable, &executable) != 0) return;
    // A server that someone else started, or that a killed guard left: never start a second one.
    errand->identity.executable = (struct file_identity){executable.st_dev, executable.st_ino};
    pid_t other = process_find(&errand->identity);
    if (other > 0) OBJECT(errand, "process %d of another postmaster uses the data directory", (int)other);
}

void data_prepare_adoption(struct errand *errand) {
    if (!take_directory(errand)) return;
    struct file_identity wanted = errand->identity.directory;
    uint64_t start = mg_start_time(errand->pid);
    if (start == 0) OBJECT(errand, "process %d: %s", (int)errand->pid, strerror(ESRCH));
    else if (errand->start_time != 0 && errand->start_time != start)
        OBJECT(errand, "the process has another start time");
    else if (!process_identify(errand->pid, &errand->identity)) OBJECT(errand, "the process belongs to another user");
    else if (!is_same_file(errand->identity.directory, wanted))
        OBJECT(errand, "the process does not use this data directory");
    errand->start_time = start;
}

void data_create_promote_file(struct errand *errand) {
    if (!open_servers_directory(errand->directory)) {
        OBJECT(errand, "this is not the postmaster's data directory");
        return;
    }
    int file = openat(directory, "promote", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (file >= 0) {
        close(file);
        return;
    }
    OBJECT(errand, "cannot send the promote signal: %s", strerror(errno));
    unlinkat(directory, "promote", 0);
}

void data_forbid_promote_file(struct errand *errand) {
    if (!open_servers_directory(errand->directory)) OBJECT(errand, "cannot open the data directory");
    else if (faccessat(directory, "promote", F_OK, 0) == 0) OBJECT(errand, "the signal would promote PostgreSQL");
}
