/**
 * `node start-cost.ts WAY HEAP_MIB STARTS` prints the cpu time in ms of one `/bin/true` from its launch to its end: of this
 * process and all below it. A start through the agent's port has its sandbox, its notes and all limits.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { ProcessTable } from '../../runtime/agent/linux/process-table.ts';
import { collectGarbage, cpuTimeWithChildrenMs } from '../load/cpu-time.ts';

/** `unlike`: each has other limits than the one before, so it needs new cgroups, as one that comes alone does. */
export type Way = 'plain' | 'own' | 'other' | 'unlike';

const AT_ONCE = 8;
const [way, heapMiB, starts] = [
  process.argv[2] as Way,
  Number(process.argv[3]),
  Number(process.argv[4]),
];
// Commands keep no process alive.
const alive = setInterval(() => undefined, 60_000);
const rig =
  way === 'plain'
    ? undefined
    : new (await import('../../tests/limits/process-fixture.ts')).ProcessFixture();
const ballast = Array.from({ length: heapMiB }, () => new Array(128 * 1024).fill(0.5));

await startMany(starts);
collectGarbage();
const beforeMs = usedMs();
await startMany(starts);
console.log((usedMs() - beforeMs) / starts);
ballast.length = 0;
await rig?.close();
clearInterval(alive);

async function startMany(count: number): Promise<void> {
  let left = count;
  const series = async () => {
    while (left > 0) await startOne(left--);
  };
  await Promise.all(Array.from({ length: AT_ONCE }, series));
}

async function startOne(number: number): Promise<unknown> {
  if (rig === undefined) return once(spawn('/bin/true'), 'close');
  const task = await rig.start('', {
    argv: ['/bin/true'],
    cgroupLimits: {
      cpus: 1,
      cpusMax: 1,
      memMiBMax: 64 + (way === 'unlike' ? number : 0),
      processesMax: 64,
    },
    ...(way === 'other' && { user: 'nobody' }),
  });
  const end = await task.end();
  if (end.kind !== 'exited' || end.exitCode !== 0) throw new Error(JSON.stringify(end));
}

function usedMs(): number {
  const below = new ProcessTable().listDescendants(process.pid);
  return cpuTimeWithChildrenMs([process.pid, ...below.map(({ pid }) => pid)]);
}
