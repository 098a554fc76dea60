/* Preloaded, makes every sync take 0.7 s longer while the file $SLOW_SYNC_FILE exists. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int sync_slowly(long call, int descriptor) {
  if (access(getenv("SLOW_SYNC_FILE"), F_OK) == 0) usleep(700000);
  return syscall(call, descriptor);
}

int fdatasync(int descriptor) { return sync_slowly(SYS_fdatasync, descriptor); }

int fsync(int descriptor) { return sync_slowly(SYS_fsync, descriptor); }
