/**
 * `node start-cost.ts MODE HEAP_MIB STARTS` prints the cpu time in ms to run one `/bin/true`,
 * summed over this process and its descendants. A start through the agent's port includes the
 * sandbox, the checkpoint files and all limits.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { ProcessTable } from '#runtime/agent/linux/process-table.ts';
import { collectGarbage, cpuTimeWithChildrenMs } from '../load/cpu-time.ts';

/**
 * `plain` is a bare spawn. `own` and `other` run as the agent's user or another user. `varied`
 * changes the limits for each start, so that it needs new cgroups, like an isolated start.
 */
export type StartMode = 'plain' | 'own' | 'other' | 'varied';

const CONCURRENCY = 8;
const [mode, heapMiB, starts] = [
  process.argv[2] as StartMode,
  Number(process.argv[3]),
  Number(process.argv[4]),
];
// Running commands do not keep the event loop alive.
const keepAlive = setInterval(() => undefined, 60_000);
const fixture =
  mode === 'plain'
    ? undefined
    : new (await import('#tests/limits/process-fixture.ts')).ProcessFixture();
const ballast = Array.from({ length: heapMiB }, () => new Array(128 * 1024).fill(0.5));

await startMany(starts);
collectGarbage();
const beforeMs = readCpuMs();
await startMany(starts);
console.log((readCpuMs() - beforeMs) / starts);
ballast.length = 0;
await fixture?.close();
clearInterval(keepAlive);

async function startMany(count: number): Promise<void> {
  let remaining = count;
  const runWorker = async () => {
    while (remaining > 0) await startOne(remaining--);
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, runWorker));
}

async function startOne(number: number): Promise<unknown> {
  if (fixture === undefined) return once(spawn('/bin/true'), 'close');
  const task = await fixture.start('', {
    argv: ['/bin/true'],
    cgroupLimits: {
      cpus: 1,
      cpusMax: 1,
      memMiBMax: 64 + (mode === 'varied' ? number : 0),
      processesMax: 64,
    },
    ...(mode === 'other' && { user: 'nobody' }),
  });
  const end = await task.end();
  if (end.kind !== 'exited' || end.exitCode !== 0) throw new Error(JSON.stringify(end));
}

function readCpuMs(): number {
  const descendants = new ProcessTable().listDescendants(process.pid);
  return cpuTimeWithChildrenMs([process.pid, ...descendants.map(({ pid }) => pid)]);
}
