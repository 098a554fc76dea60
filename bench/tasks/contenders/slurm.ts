/**
 * Runs Debian's Slurm on one node, without scheduling delays or accounting, and with a private
 * munge daemon and key.
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { globSync, writeFileSync } from 'node:fs';
import { hostname, userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { pause } from '../../../tests/cluster/harness.ts';
import { reservePort } from '../../../tests/support/nats-server.ts';
import type { StartContender } from './contender.ts';
import { unpack } from './debian.ts';
import { runProgram } from './run-command.ts';

const PACKAGES =
  'slurmctld slurmd slurm-client slurm-wlm-basic-plugins munge libmunge2 libhwloc15 libnuma1';
/** Matches the concurrency of three mesozoo agents on a small host. */
const SLOTS = 30;
const POLL_MS = 250;
const TIMEOUT_MS = 300_000;
const DAEMONS = `munged -Ff --socket=munge --key-file=key --pid-file=munge.pid --seed-file=seed &
  sleep 1; slurmctld-wlm -D & slurmd-wlm -D -N one -d "$PWD/usr/sbin/slurmstepd-wlm" &
  read -r _; kill 0`;
/**
 * slurmstepd daemonizes, so its cpu time is counted only if a subreaper (PR_SET_CHILD_SUBREAPER)
 * waits for it.
 */
const REAPER = `import ctypes, os, signal, sys
ctypes.CDLL(None).prctl(36, 1, 0, 0, 0)
os.spawnlp(os.P_NOWAIT, "sh", "sh", "-c", sys.argv[1])
signal.signal(signal.SIGTERM, lambda *_: signal.alarm(20))
while True: os.wait()`;

export const startSlurm: StartContender = async (directory) => {
  await unpack(directory, ...PACKAGES.split(' '));
  const plugins = globSync(join(directory, 'usr/lib/*/slurm-wlm'))[0]!;
  const env = {
    SLURM_CONF: join(directory, 'slurm.conf'),
    LD_LIBRARY_PATH: `${plugins}:${dirname(plugins)}`,
    PATH: `${directory}/usr/bin:${directory}/usr/sbin:${process.env.PATH}`,
  };
  writeFileSync(env.SLURM_CONF, await buildConfig(directory, plugins));
  writeFileSync(join(directory, 'key'), randomBytes(128), { mode: 0o600 });
  const daemons = spawn('python3', ['-c', REAPER, DAEMONS], {
    cwd: directory,
    env: { ...process.env, ...env },
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  const exited = once(daemons, 'exit');
  const run = (...argv: string[]) => runProgram(argv, env);
  const waitForOutput = async (text: string, ...argv: string[]) => {
    const endMs = performance.now() + TIMEOUT_MS;
    while ((await run(...argv)).stdout.trim() !== text) {
      if (performance.now() > endMs)
        throw new Error(`timed out waiting for ${argv.join(' ')} to print "${text}"`);
      await pause(POLL_MS);
    }
  };
  const submit = (tasks: number) =>
    run('sbatch', '--parsable', '-D', directory, `--array=1-${tasks}`, '--wrap=true');
  await waitForOutput('idle', 'sinfo', '-ho%t');
  return {
    tasksMax: 300,
    async array(tasks) {
      await submit(tasks);
      // Poll directly, because `sbatch --wait` backs off to one poll every 30 s.
      await waitForOutput('', 'squeue', '-h');
      if ((await run('squeue', '-htF')).stdout !== '') throw new Error('some Slurm jobs failed');
    },
    list: () => run('squeue'),
    one: () => run('srun', 'true'),
    async sweep(tasks) {
      const cost = await submit(tasks);
      await run('scancel', cost.stdout.trim());
      await waitForOutput('', 'squeue', '-h');
      return cost;
    },
    stop() {
      daemons.stdin.end();
      return exited;
    },
  };
};

async function buildConfig(directory: string, plugins: string): Promise<string> {
  const { username } = userInfo();
  return `ClusterName=bench
SlurmctldHost=${hostname().split('.')[0]}(127.0.0.1)
SlurmctldPort=${await reservePort()}
SlurmdPort=${await reservePort()}
SlurmUser=${username}
SlurmdUser=${username}
AuthInfo=socket=${directory}/munge
PluginDir=${plugins}
StateSaveLocation=${directory}/state
SlurmdSpoolDir=${directory}/spool
SlurmctldPidFile=${directory}/slurmctld.pid
SlurmdPidFile=${directory}/slurmd.pid
SlurmctldLogFile=${directory}/slurmctld.log
SlurmdLogFile=${directory}/slurmd.log
ProctrackType=proctrack/pgid
CommunicationParameters=NoCtldInAddrAny,NoInAddrAny
MpiDefault=none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0,sched_min_interval=0
SlurmdParameters=config_overrides
NodeName=one NodeAddr=127.0.0.1 CPUs=${SLOTS}
PartitionName=all Nodes=one Default=YES
`;
}
