// zoo_set_servers() closes the socket on the caller's thread, while the library's I/O thread may be using it. That thread can then
// read or close a descriptor that belongs to something else by now. The library has no lock for this, so the two functions in which
// its I/O thread works are wrapped with one.
#define _GNU_SOURCE
#include "zookeeper_lock.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdint.h>
#include <sys/time.h>

// Handles may share a lock.
#define LOCKS 61
static pthread_mutex_t locks[LOCKS] = {[0 ... LOCKS - 1] = PTHREAD_MUTEX_INITIALIZER};

void matriarch_zookeeper_lock(const void *handle) { pthread_mutex_lock(&locks[(uintptr_t)handle % LOCKS]); }
void matriarch_zookeeper_unlock(const void *handle) { pthread_mutex_unlock(&locks[(uintptr_t)handle % LOCKS]); }

typedef int interest_function(void *handle, int *socket, int *events, struct timeval *timeout);
typedef int process_function(void *handle, int events);

// With the static library, the linker defines these if it is given --wrap for both functions.
__attribute__((weak)) interest_function __real_zookeeper_interest;
__attribute__((weak)) process_function __real_zookeeper_process;

static interest_function *interest = __real_zookeeper_interest;
static process_function *process = __real_zookeeper_process;

__attribute__((constructor)) static void find_shared_library(void) {
    if (!interest) interest = (interest_function *)dlsym(RTLD_NEXT, "zookeeper_interest");
    if (!process) process = (process_function *)dlsym(RTLD_NEXT, "zookeeper_process");
}

int __wrap_zookeeper_interest(void *handle, int *socket, int *events, struct timeval *timeout) {
    matriarch_zookeeper_lock(handle);
    int result = interest(handle, socket, events, timeout);
    matriarch_zookeeper_unlock(handle);
    return result;
}

int __wrap_zookeeper_process(void *handle, int events) {
    matriarch_zookeeper_lock(handle);
    int result = process(handle, events);
    matriarch_zookeeper_unlock(handle);
    return result;
}

// The shared library calls these instead of its own functions. The static library replaces them.
__attribute__((weak, alias("__wrap_zookeeper_interest"))) interest_function zookeeper_interest;
__attribute__((weak, alias("__wrap_zookeeper_process"))) process_function zookeeper_process;
