/* What volume.c and links.c share. All times are nanoseconds of the monotonic clock. */

#define _GNU_SOURCE
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

constexpr int64_t SECOND = 1'000'000'000;

static void require(bool holds, const char *what) {
    if (!holds) {
        perror(what);
        exit(1);
    }
}

static int64_t now() {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * SECOND + time.tv_nsec;
}

/* Sleep until one of the files can be read, or until the deadline. */
static void wait_for_input(struct pollfd *files, int count, int64_t deadline) {
    int64_t left = deadline - now();
    if (left > 0) {
        struct timespec timeout = {.tv_sec = left / SECOND, .tv_nsec = left % SECOND};
        ppoll(files, count, &timeout, nullptr);
    }
}

static void end_with_parent() {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
}
