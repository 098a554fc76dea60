/** The small records of agents and commands, and the files of the kernel and the host. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { findLocalAddress } from '#cli/core/config/local-cluster.ts';
import { JOB_DIRECTORY_VARIABLE, JOB_INFO_FILE } from '#cli/slurm/prologue.ts';
import { readLimits } from '#cli/slurm/resource-limits.ts';
import { deriveToken, readCurrentJob } from '#cli/slurm/steps/current-job.ts';
import { Cgroup } from '#runtime/agent/cgroups/cgroup.ts';
import { CgroupManager } from '#runtime/agent/cgroups/cgroup-manager.ts';
import { parseHierarchies } from '#runtime/agent/cgroups/mounts.ts';
import { ContainerCheckpoint } from '#runtime/agent/containers/docker/checkpoint.ts';
import { readMembers } from '#runtime/agent/containers/docker/members.ts';
import { readShutdownReport } from '#runtime/agent/host/shutdown-report.ts';
import { ArtifactStore } from '#runtime/agent/task-files/artifact-store.ts';
import { DEFAULT_DATA_DIRECTORY } from '#supervisor/core/paths.ts';
import { listAccounts } from '#supervisor/logins/accounts.ts';
import { createScratchDirectory, fuzz } from './fuzzer.ts';

const { directory, write } = createScratchDirectory();
const checkpoint = new ContainerCheckpoint(directory);
const artifacts = new ArtifactStore(join(directory, 'artifacts'));
const readAccounts = () => listAccounts(join(directory, 'etc'));

function readCgroup(): void {
  for (const parents of [{ cgroup: directory }, { cpuacct: directory }]) {
    const cgroup = new Cgroup({ ...parents, memory: directory }, 'cgroup');
    cgroup.cpuSeconds();
    cgroup.readMemoryUsage();
    cgroup.pids();
    cgroup.close();
  }
}

const files: Record<string, [sample: object | string, read: (path: string) => unknown]> = {
  'cgroup/cpu.stat': ['usage_usec 12\nuser_usec 3\n', readCgroup],
  'cgroup/cpuacct.usage': ['12\n', readCgroup],
  'cgroup/memory.current': ['4096\n', readCgroup],
  'cgroup/memory.usage_in_bytes': ['4096\n', readCgroup],
  'cgroup/memory.stat': ['active_file 1\ninactive_file 2\ntotal_active_file 3\n', readCgroup],
  'cgroup/cgroup.procs': ['12\n13\n', (path) => [readCgroup(), readMembers(path)]],
  'cgroups.json': [
    [{ cpu: '/a', memory: '/b' }],
    () => new CgroupManager({ data: directory, isolation: 'none' }),
  ],
  'container/created': [
    { identity: { kind: 'image', sandbox: 'a', id: 'c', network: 'host' }, memBytes: 1 },
    () => expect((checkpoint.identity() ?? { sandbox: '' }).sandbox).toBeTypeOf('string'),
  ],
  'container/started': [
    { pid: 12, address: '10.0.0.1' },
    () => expect((checkpoint.read('started') ?? { pid: 0 }).pid).toBeTypeOf('number'),
  ],
  'container/end': [
    { kind: 'exited', exitCode: 1 },
    () => expect(checkpoint.read('end')?.kind).toBeOneOf(['exited', undefined]),
  ],
  'container/refused': [{ message: 'no' }, () => checkpoint.readStartError()],
  'artifacts/a/0/set.json': [
    {
      index: 0,
      stagedAtMs: 1,
      directories: ['d'],
      files: [{ path: 'd/f', bytes: 1, mode: 420, sha256: '00' }],
    },
    () => artifacts.list('a', 0, 0),
  ],
  'stopped.json': [
    { ended: 1, running: 0, atMs: 1 },
    () => expect((readShutdownReport(directory) ?? { ended: 0 }).ended).toBeTypeOf('number'),
  ],
  [JOB_INFO_FILE]: [
    { kind: 'batch', secret: 's', variables: { A: 'b' } },
    () => deriveToken(readCurrentJob({ [JOB_DIRECTORY_VARIABLE]: directory }), 'srun'),
  ],
  [`${DEFAULT_DATA_DIRECTORY}/processes.json`]: [
    { supervisor: { pid: 1, startedAt: '1' }, natsUrl: 'nats://a', portOffset: 1 },
    () => findLocalAddress(directory),
  ],
  // The "pid" leads out of /proc.
  limits: [
    'Limit Soft Hard\nMax cpu time 10 unlimited seconds\n',
    () => readLimits(`..${directory}`),
  ],
  'etc/passwd': ['ada:x:1000:1000:Ada:/home/ada:/bin/sh\n', readAccounts],
  'etc/login.defs': ['UID_MIN 1000\nUID_MAX 60000\n', readAccounts],
};

for (const [name, [sample, read]] of Object.entries(files))
  fuzz({
    [name]: {
      samples: [sample],
      parse: (bytes) => read(write(name, bytes)),
      errors: ['NO_FILE'],
      runs: 20,
    },
  });

fuzz({
  '/proc/PID/mountinfo and /proc/PID/cgroup': {
    samples: [
      '1 2 0:3 / /a\\040b rw - cgroup2 none rw\n0::/c\n',
      '1 2 0:3 /c /a rw - cgroup none rw,cpu\n4:cpu,cpuacct:/c/d\n',
    ],
    parse: (bytes) => parseHierarchies(String(bytes), String(bytes)),
  },
});
