/** The systems on which the loads run. The cpu time is that of the client and of the whole system. */
import { globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { tryReadText } from '#runtime/basics/try-read.ts';
import type { Lab } from '#tests/hosts/lab/lab.ts';
import { ensureCondaProgram } from '#tests/support/conda.ts';
import { startRealSlurm } from '#tests/support/slurm/real-slurm.ts';
import { cpuTimeWithChildrenMs } from '../load/cpu-time.ts';
import type { MeasuredCluster } from '../scale/measured-cluster.ts';
import { startNomadAgents } from '../services/nomad-cluster.ts';
import { Processes } from '../services/nomad-processes.ts';
import { type CommandCost, runProgram } from '../tasks/contenders/run-command.ts';

export interface Cost {
  readonly cpuSeconds: number;
  readonly wallSeconds: number;
  readonly clientMib: number;
}

/** Runs a script in the working directory, with the system's command as a function. */
export type Site = (script: string) => Promise<Cost & { readonly stdout: string }>;
export type OnStop = (stop: () => Promise<unknown>) => void;

export function runScript(
  directory: string,
  script: string,
  env: Readonly<Record<string, string>> = {},
): Promise<CommandCost> {
  return runProgram(['bash', '-euo', 'pipefail', '-c', `cd "$0"; ${script}`, directory], env);
}

export function useRelease(
  directory: string,
  installation: string,
  cluster: MeasuredCluster,
): Site {
  const env = { XDG_CONFIG_HOME: cluster.release.directory, MESOZOO_NATS: cluster.release.natsUrl };
  return createSite(directory, `${installation}/cli/mesozoo`, cluster.listPids(/./), (script) =>
    runScript(directory, script, env),
  );
}

/** The commands run on one host, and all tasks on another. Both have `lab.outside` as /mnt. */
export async function startTwoHosts(lab: Lab): Promise<Site> {
  const { result: head, pids } = await withNewChildren(async () => {
    const first = await lab.startCluster();
    await first.runOk('mesozoo agent drain agent-1');
    await lab.join(await lab.addHost('worker'), '--trust-accounts');
    return first;
  });
  return createSite(lab.outside, '/usr/local/bin/mesozoo', pids, (script) =>
    runScript('/', head.formatCommand(`set -euo pipefail; cd /mnt; ${script}`, 'root')),
  );
}

export async function startNomad(directory: string, onStop: OnStop): Promise<Site> {
  const program = await ensureCondaProgram('nomad');
  const processes = new Processes();
  onStop(processes.stop);
  const { result: url, pids } = await withNewChildren(() => startNomadAgents(processes, program));
  const run = (script: string) => runScript(directory, script, { NOMAD_ADDR: url });
  await run(`until ${program} node status | grep -q ready; do sleep 0.5; done`);
  return createSite(directory, program, pids, run);
}

export async function startSlurm(directory: string, onStop: OnStop): Promise<Site> {
  const root = join(directory, 'slurm');
  mkdirSync(root);
  const { result: slurm, pids } = await withNewChildren(() =>
    startRealSlurm(root, { nodes: ['CPUs=2'] }),
  );
  onStop(slurm.stop);
  return createSite(directory, `${root}/usr/bin/srun`, pids, (script) =>
    runScript(directory, script, slurm.env),
  );
}

function createSite(
  directory: string,
  program: string,
  pids: readonly number[],
  run: (script: string) => Promise<CommandCost>,
): Site {
  const peaks = join(directory, 'peaks');
  const name = program.slice(dirname(program).length + 1);
  const define = `${name}() { /usr/bin/time -qaf %M -o peaks ${program} "$@"; }`;
  const readCpuMs = () => cpuTimeWithChildrenMs(pids.flatMap(withDescendants));
  return async (script) => {
    writeFileSync(peaks, '');
    const beforeMs = readCpuMs();
    const { cpuMs, wallMs, stdout } = await run(`${define}; ${script}`);
    return {
      stdout,
      cpuSeconds: (cpuMs + readCpuMs() - beforeMs) / 1000,
      wallSeconds: wallMs / 1000,
      clientMib: Math.max(...readFileSync(peaks, 'utf8').split('\n').map(Number)) / 1024,
    };
  };
}

async function withNewChildren<Result>(start: () => Promise<Result>) {
  const before = listChildren(process.pid);
  const result = await start();
  return { result, pids: listChildren(process.pid).filter((pid) => !before.includes(pid)) };
}

function listChildren(pid: number): number[] {
  return globSync(`/proc/${pid}/task/*/children`)
    .flatMap((path) => tryReadText(path)?.match(/\d+/g) ?? [])
    .map(Number);
}

function withDescendants(pid: number): number[] {
  return [pid, ...listChildren(pid).flatMap(withDescendants)];
}
