/*
 * Preloaded into Debian's cron by record.ts. The daemon's own code decides when a job is due, but
 * `sleep` only advances a virtual clock, and a job ends as soon as cron logs its start. An
 * accelerated real clock would make cron skip minutes on a busy host.
 *
 * FROM and UNTIL are seconds since 1970. Each log line is appended to the file LOG, after the time.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static time_t now, until;
static int is_child;

__attribute__((constructor)) static void start_clock(void) {
  now = atol(getenv("FROM"));
  until = atol(getenv("UNTIL"));
}

time_t time(time_t *result) {
  if (result) *result = now;
  return now;
}

unsigned sleep(unsigned seconds) {
  now += seconds;
  if (now >= until) _exit(0);
  return 0;
}

/* Jobs run one at a time. Cron forks twice for each, and the second process is not needed. */
pid_t fork(void) {
  if (is_child) return 0;
  pid_t pid = ((pid_t (*)(void))dlsym(RTLD_NEXT, "fork"))();
  if (pid == 0) is_child = 1;
  else waitpid(pid, NULL, 0);
  return pid;
}

void __syslog_chk(int priority, int flag, const char *format, ...) {
  char line[1000];
  va_list values;
  va_start(values, format);
  vsnprintf(line, sizeof line, format, values);
  va_end(values);
  FILE *log = fopen(getenv("LOG"), "a");
  fprintf(log, "%ld %s\n", (long)now, line);
  fclose(log);
  if (strstr(line, " CMD (")) _exit(0);
}

/* Every PAM call succeeds, so that no configuration is needed. */
int pam_start(void) { return 0; }
int pam_set_item(void) { return 0; }
int pam_acct_mgmt(void) { return 0; }
int pam_setcred(void) { return 0; }
int pam_open_session(void) { return 0; }
