/*
 * Preloaded into every program of a host. It shifts the wall clock, the uptime and the times of
 * files by the offsets in /etc/shifted-clock, which clocks.ts writes. The monotonic clock and timers
 * are not shifted, so a process sees each step as a suspend of its host.
 *
 * libfaketime does not fit: it adds today's offset to a file's time, so that no file ever ages.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define STEPS_MAX 8192
#define NEXT(name)               \
  static __typeof__(name) *next; \
  if (!next) next = dlsym(RTLD_NEXT, #name)

struct step { int64_t real_ms, wall_seconds, uptime_seconds; };
static const volatile struct { int64_t count; struct step steps[STEPS_MAX]; } *shared;

__attribute__((constructor)) static void map_offsets(void) {
  int saved_errno = errno, file = open("/etc/shifted-clock", O_RDONLY | O_CLOEXEC);
  if (file >= 0) {
    void *mapped = mmap(NULL, sizeof *shared, PROT_READ, MAP_SHARED, file, 0);
    if (mapped != MAP_FAILED) shared = mapped;
    close(file);
  }
  errno = saved_errno;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  NEXT(clock_gettime);
  int result = next(clock, now);
  if (result != 0 || !shared) return result;
  const volatile struct step *last = &shared->steps[shared->count - 1];
  if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) now->tv_sec += last->wall_seconds;
  if (clock == CLOCK_BOOTTIME) now->tv_sec += last->uptime_seconds;
  return 0;
}

int gettimeofday(struct timeval *result, void *zone) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  TIMESPEC_TO_TIMEVAL(result, &now);
  return 0;
}

time_t time(time_t *result) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (result) *result = now.tv_sec;
  return now.tv_sec;
}

/* Without /proc/uptime, libuv asks for CLOCK_BOOTTIME. */
int open64(const char *path, int flags, ...) {
  NEXT(open64);
  va_list list;
  va_start(list, flags);
  mode_t mode = va_arg(list, mode_t);
  va_end(list);
  int is_hidden = strcmp(path, "/proc/uptime") == 0 && strcmp(program_invocation_short_name, "ps") != 0;
  return next(is_hidden ? "" : path, flags, mode);
}

/*
 * The kernel stamps files with the real time, so we add the offset of that moment. Shifted times are
 * always in the real future. Such a stamp was set by a program, and is shifted already.
 */
static void shift_stamp(struct statx_timestamp *stamp) {
  NEXT(clock_gettime);
  struct timespec now;
  next(CLOCK_REALTIME, &now);
  if (stamp->tv_sec > now.tv_sec) return;
  int64_t stamp_ms = stamp->tv_sec * 1000 + stamp->tv_nsec / 1000000, at = shared->count - 1;
  while (at >= 0 && shared->steps[at].real_ms > stamp_ms) at--;
  if (at >= 0) stamp->tv_sec += shared->steps[at].wall_seconds;
}

/* libuv calls statx by its number. */
long syscall(long number, ...) {
  NEXT(syscall);
  long arguments[6];
  va_list list;
  va_start(list, number);
  for (int at = 0; at < 6; at++) arguments[at] = va_arg(list, long);
  va_end(list);
  long result = next(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4], arguments[5]);
  if (number == SYS_statx && result == 0 && shared) {
    struct statx *status = (struct statx *)arguments[4];
    shift_stamp(&status->stx_atime);
    shift_stamp(&status->stx_btime);
    shift_stamp(&status->stx_ctime);
    shift_stamp(&status->stx_mtime);
  }
  return result;
}
