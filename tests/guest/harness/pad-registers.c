/*
 * A preload with which Debian 12's linux.uml runs on a processor with AMX. boot.sh builds it there.
 *
 * User-Mode Linux restores the vector registers of a guest process with PTRACE_SETREGSET, from a
 * buffer whose size was fixed at its compilation. AMX makes the register set larger. The host's
 * kernel lets a tracer read a part of the set, but write only all of it, so the boot ends with
 * "ptrace set fp regs failed". We pad the buffer with zeros. That is the initial state of the AMX
 * registers, which no guest process uses.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <stdarg.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/types.h>
#include <sys/uio.h>

static long (*libc_ptrace)(enum __ptrace_request, ...);
/* Only one thread of the guest's kernel traces processes. */
static char padded[64 * 1024];
static size_t host_bytes;

/* Before main, because dlsym may allocate, and the guest's kernel later replaces the allocator. */
__attribute__((constructor)) static void find_libc_ptrace(void) {
  libc_ptrace = dlsym(RTLD_NEXT, "ptrace");
}

static long set_padded(pid_t pid, const struct iovec *given) {
  void *const type = (void *)NT_X86_XSTATE;
  if (host_bytes == 0) {
    /* A read shortens the length to that of the host's register set. */
    struct iovec whole = {padded, sizeof padded};
    if (libc_ptrace(PTRACE_GETREGSET, pid, type, &whole) != 0) return -1;
    host_bytes = whole.iov_len;
  }
  if (given->iov_len >= host_bytes) return libc_ptrace(PTRACE_SETREGSET, pid, type, given);
  memcpy(padded, given->iov_base, given->iov_len);
  memset(padded + given->iov_len, 0, host_bytes - given->iov_len);
  return libc_ptrace(PTRACE_SETREGSET, pid, type, &(struct iovec){padded, host_bytes});
}

long ptrace(enum __ptrace_request request, ...) {
  va_list arguments;
  va_start(arguments, request);
  pid_t pid = va_arg(arguments, pid_t);
  void *address = va_arg(arguments, void *);
  void *data = va_arg(arguments, void *);
  va_end(arguments);
  if (request == PTRACE_SETREGSET && address == (void *)NT_X86_XSTATE) return set_padded(pid, data);
  return libc_ptrace(request, pid, address, data);
}
