// Preloaded into one process, this moves its wall clock by SKEW_SECONDS. It affects no other.
//
// The binary calls the vDSO itself, so replacing a function of libc would not reach it. The
// process's own copy of __vdso_clock_gettime is made to jump here instead. x86-64 only.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long skew_seconds;

static int skewed(clockid_t clock, struct timespec *time) {
  int failed = syscall(SYS_clock_gettime, clock, time);
  if (!failed && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
    time->tv_sec += skew_seconds;
  }
  return failed;
}

__attribute__((constructor)) static void install(void) {
  skew_seconds = atol(getenv("SKEW_SECONDS"));
  void *vdso = dlopen("linux-vdso.so.1", RTLD_NOW | RTLD_NOLOAD);
  void *original = dlsym(vdso, "__vdso_clock_gettime"), *target = skewed;
  // movabs rax, target; jmp rax
  unsigned char jump[12] = {0x48, 0xb8, [10] = 0xff, 0xe0};
  memcpy(jump + 2, &target, sizeof target);
  int memory = open("/proc/self/mem", O_RDWR);
  if (!original || pwrite(memory, jump, sizeof jump, (off_t)original) != sizeof jump) {
    _exit(99);
  }
  close(memory);
}
