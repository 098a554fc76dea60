#!/bin/bash
# Open MPI 5.0.11 with libpmix 5.0.8: a rank does not print its error messages, but sends them to its PMIx server. With
# default settings the server drops them, and the rank does not fall back to its stderr. The server prints them only if
# its host has passed PMIX_SERVER_GATEWAY; PMIX_IOF_LOCAL_OUTPUT does not help. The message here is that of an invalid rank.
#
# Observed (lines that name MPI_ERR_RANK, on either process's stdout or stderr; needs micromamba):
#   default: 0
#   local output: 0
#   gateway: 1
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
micromamba create -yq -p "$PWD/env" --override-channels -c conda-forge openmpi==5.0.11 libpmix==5.0.8 >/dev/null 2>&1
# Only for its headers, which that package lacks.
apt-get download -qq libpmix-dev 2>/dev/null && dpkg -x libpmix-dev*.deb .
headers=$(echo usr/lib/*/pmix2/include)

cat >rank.c <<'END'
#include <mpi.h>
#include <stddef.h>
int main(void) {
  MPI_Init(NULL, NULL);
  MPI_Send(NULL, 0, MPI_INT, 5, 0, MPI_COMM_WORLD);
  return MPI_Finalize();
}
END
# Serves one rank. Each argument is an attribute that is set to true.
cat >server.c <<'END'
#include <pmix_server.h>
#include <sys/wait.h>
#include <unistd.h>
int main(int argc, char **argv) {
  pmix_server_module_t module = {0};
  pmix_info_t settings[3] = {0}, job[3] = {0};
  pmix_proc_t proc = {"job", 0};
  uint32_t one = 1;
  char **env = NULL;
  PMIx_Info_load(settings, PMIX_HOSTNAME, "node", PMIX_STRING);
  for (int i = 1; i < argc; i++) PMIx_Info_load(settings + i, argv[i], &(bool){true}, PMIX_BOOL);
  PMIx_server_init(&module, settings, argc);
  PMIx_Info_load(job, PMIX_JOB_SIZE, &one, PMIX_UINT32);
  PMIx_Info_load(job + 1, PMIX_NODE_MAP, "node", PMIX_STRING);
  PMIx_Info_load(job + 2, PMIX_PROC_MAP, "0", PMIX_STRING);
  PMIx_server_register_nspace(proc.nspace, 1, job, 3, NULL, NULL);
  PMIx_server_register_client(&proc, getuid(), getgid(), NULL, NULL, NULL);
  PMIx_server_setup_fork(&proc, &env);
  for (; *env; env++) putenv(*env);
  printf("exit code %d\n", WEXITSTATUS(system("./rank")));
  return PMIx_server_finalize();
}
END
build() { gcc "$1.c" -Ienv/include -I"$headers" -Lenv/lib -Wl,-rpath,"$PWD/env/lib" -l"$2" -o "$1"; }
build rank mpi
build server pmix

counts=
run() {
  TMPDIR=$PWD ./server "${@:2}" >out 2>&1
  # 6 is MPI_ERR_RANK: the rank has got as far as its error.
  grep -aq 'exit code 6' out
  count=$(grep -ac MPI_ERR_RANK out || true)
  echo "$1: $count"
  counts+=$count
}
run default
run 'local output' pmix.iof.local
run gateway pmix.srv.gway
[ "$counts" = 001 ]
