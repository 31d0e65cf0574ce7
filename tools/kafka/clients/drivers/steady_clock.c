// Preloaded into each JVM of the tests, so that its wall clock never jumps. Kafka's Java code keeps
// its deadlines on the wall clock, and fails at once when a paused virtual machine resumes.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <time.h>

static const int64_t SECOND_NS = 1000000000;
static int (*next_clock_gettime)(clockid_t, struct timespec *);
static int64_t offset_ns;

static int64_t read_ns(clockid_t clock) {
  struct timespec now;
  next_clock_gettime(clock, &now);
  return now.tv_sec * SECOND_NS + now.tv_nsec;
}

__attribute__((constructor)) static void start(void) {
  next_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
  offset_ns = read_ns(CLOCK_REALTIME) - read_ns(CLOCK_MONOTONIC);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  if (clock != CLOCK_REALTIME) {
    return next_clock_gettime(clock, now);
  }
  int64_t now_ns = read_ns(CLOCK_MONOTONIC) + offset_ns;
  *now = (struct timespec){now_ns / SECOND_NS, now_ns % SECOND_NS};
  return 0;
}
