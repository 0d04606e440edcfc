// What the guard writes into its state directory: the log, and the marker of the watchdog. A helper writes both, in the
// order in which they were sent. If it does not keep up, lines are dropped and counted.
#define _GNU_SOURCE
#include "guard.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define LINE_LIMIT 1024
#define MARKER_PATIENCE (100 * MILLISECOND)

// The first byte of a packet to the writer. It answers MARK with an error number.
enum { LINE = 'L', MARK = 'M', UNMARK = 'U' };

static struct helper writer;
static unsigned long dropped;

// MARK: The writer

static int write_marker(const char *text, size_t length) {
    int file = openat(guard.state, WATCHDOG_MARKER, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (file < 0) return errno;
    ssize_t written = write(file, text, length);
    int code = written == (ssize_t)length ? 0 : written < 0 ? errno : ENOSPC;
    close(file);
    return code;
}

// It outlives a guard that was killed, until it has written the guard's last lines.
__attribute__((noreturn)) static void write_packets(void) {
    for (;;) {
        char packet[1 + LINE_LIMIT];
        ssize_t length = recv(writer.channel, packet, sizeof packet, 0);
        // ECONNRESET: the guard has ended without reading an answer. Its packets are still there.
        if (length < 0 && (errno == EINTR || errno == ECONNRESET)) continue;
        if (length <= 0) _exit(0);
        if (packet[0] == LINE) {
            ssize_t ignored = write(STDERR_FILENO, packet + 1, (size_t)length - 1);
            (void)ignored;
        } else if (packet[0] == MARK) {
            int code = write_marker(packet + 1, (size_t)length - 1);
            send(writer.channel, &code, sizeof code, MSG_DONTWAIT | MSG_NOSIGNAL);
        } else {
            unlinkat(guard.state, WATCHDOG_MARKER, 0);
        }
    }
}

bool log_start(void) {
    enum helper_start result = helper_start(&writer, "guard-log", guard.state);
    if (result == HELPER_CHILD) write_packets();
    return result == HELPER_STARTED;
}

// Never waits. A writer that was killed is replaced.
static bool send_packet(char kind, const char *text, size_t length) {
    if (writer.pid != 0) {
        if (mg_socket_send(writer.channel, &kind, 1, text, length, NULL, 0) == 0) return true;
        if (errno != EPIPE && errno != ECONNRESET) return false;
        helper_dismiss(&writer);
    }
    return log_start() && mg_socket_send(writer.channel, &kind, 1, text, length, NULL, 0) == 0;
}

// Returns the error number that the writer has answered, or -1 if there is no answer by then.
static int receive_answer(int64_t until) {
    int code;
    if (writer.pid == 0 || mg_wait_readable(writer.channel, until) <= 0) return -1;
    return recv(writer.channel, &code, sizeof code, MSG_DONTWAIT) == (ssize_t)sizeof code ? code : -1;
}

void log_finish(int64_t until) {
    if (writer.pid == 0) return;
    shutdown(writer.channel, SHUT_WR);
    while (receive_answer(until) >= 0) {}
}

// MARK: Lines

static bool send_line(const char *text) {
    char line[LINE_LIMIT];
    struct timespec now;
    struct tm parts;
    clock_gettime(CLOCK_REALTIME, &now);
    // Not localtime, which reads files and allocates memory. This does so only for the first line, at the guard's start.
    gmtime_r(&now.tv_sec, &parts);
    int length = snprintf(
        line, sizeof line, "%04d-%02d-%02dT%02d:%02d:%02d.%03ldZ guard[%d] %s\n", parts.tm_year + 1900,
        parts.tm_mon + 1, parts.tm_mday, parts.tm_hour, parts.tm_min, parts.tm_sec, now.tv_nsec / 1000000,
        (int)guard.pid, text);
    return length > 0 && length < (int)sizeof line && send_packet(LINE, line, (size_t)length);
}

void note(const char *format, ...) {
    // The rest of the line is for the time and the process ID.
    char text[LINE_LIMIT - 64];
    if (dropped > 0) {
        snprintf(text, sizeof text, "dropped %lu lines because the log could not be written in time", dropped);
        if (send_line(text)) dropped = 0;
    }
    va_list arguments;
    va_start(arguments, format);
    int length = vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    if (length < 0 || dropped > 0 || !send_line(text)) dropped++;
}

// MARK: The watchdog's marker

int log_mark_watchdog(const char *device) {
    // Late answers to earlier questions.
    while (receive_answer(0) >= 0) {}
    if (!send_packet(MARK, device, strlen(device))) return 0;
    int code = receive_answer(helper_limit(MARKER_PATIENCE));
    return code < 0 ? 0 : code;
}

void log_unmark_watchdog(void) { send_packet(UNMARK, NULL, 0); }
