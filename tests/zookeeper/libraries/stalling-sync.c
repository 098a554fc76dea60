/* Preloaded, simulates a very fast disk that stalls while the file $STALL_FILE exists. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { DESCRIPTORS_MAX = 65536 };

/* Files that were opened with O_DSYNC. The kernel does not get that flag, so they are fast. */
static char is_synced[DESCRIPTORS_MAX];

int fdatasync(int descriptor) {
  while (access(getenv("STALL_FILE"), F_OK) == 0) usleep(10000);
  return 0;
}

int fsync(int descriptor) { return fdatasync(descriptor); }

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  int mode = flags & O_CREAT ? va_arg(rest, int) : 0;
  va_end(rest);
  int descriptor = openat(AT_FDCWD, path, flags & ~O_DSYNC, mode);
  if (descriptor >= 0 && descriptor < DESCRIPTORS_MAX)
    is_synced[descriptor] = (flags & O_DSYNC) != 0;
  return descriptor;
}

ssize_t pwritev64(int descriptor, const struct iovec *pieces, int count, off64_t at) {
  if (descriptor < DESCRIPTORS_MAX && is_synced[descriptor]) fdatasync(descriptor);
  return syscall(SYS_pwritev, descriptor, pieces, count, at, 0);
}

ssize_t pwrite64(int descriptor, const void *bytes, size_t length, off64_t at) {
  return pwritev64(descriptor, &(struct iovec){(void *)bytes, length}, 1, at);
}
