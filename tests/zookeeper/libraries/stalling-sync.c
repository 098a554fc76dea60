/* Preloaded, simulates a very fast disk that stalls while the file $STALL_FILE exists. */
#include <stdlib.h>
#include <unistd.h>

int fdatasync(int descriptor) {
  while (access(getenv("STALL_FILE"), F_OK) == 0) usleep(10000);
  return 0;
}

int fsync(int descriptor) { return fdatasync(descriptor); }
