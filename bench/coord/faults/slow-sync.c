/* Preloaded, makes every sync take 0.7 s longer while the file $SLOW_SYNC_FILE exists. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static void wait_for_disk(void) {
  if (access(getenv("SLOW_SYNC_FILE"), F_OK) == 0) usleep(700000);
}

int fdatasync(int descriptor) {
  wait_for_disk();
  return syscall(SYS_fdatasync, descriptor);
}

int fsync(int descriptor) {
  wait_for_disk();
  return syscall(SYS_fsync, descriptor);
}

/* A coord's log is opened with O_DSYNC, so that each write is a sync. */
ssize_t pwritev64(int descriptor, const struct iovec *pieces, int count, off64_t at) {
  if (fcntl(descriptor, F_GETFL) & O_DSYNC) wait_for_disk();
  return syscall(SYS_pwritev, descriptor, pieces, count, at, 0);
}

ssize_t pwrite64(int descriptor, const void *bytes, size_t length, off64_t at) {
  return pwritev64(descriptor, &(struct iovec){(void *)bytes, length}, 1, at);
}
