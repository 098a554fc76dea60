/** Measures the tasks of running steps, on their nodes. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { getListedNodeName } from '#protocol/agents/host-names.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { ExecResult } from '#protocol/tasks/exec-api.ts';
import { requestTask, type SlurmContext } from '../command.ts';
import type { JobStep } from './job-steps.ts';

/** USER_HZ, the unit of times in /proc. */
const TICKS_PER_SECOND = 100;

/** The sums over the processes of one task. */
export interface TaskUsage {
  readonly step: string;
  readonly rank: number;
  readonly hostname: string;
  readonly virtualKiB: number;
  readonly residentKiB: number;
  readonly peakKiB: number;
  readonly pageFaults: number;
  readonly cpuSeconds: number;
  readonly readBytes: number;
  readonly writtenBytes: number;
  readonly pids: string;
}

export interface StepUsage {
  readonly step: JobStep;
  /** Sorted by rank. Tasks that have ended are missing. */
  readonly tasks: readonly TaskUsage[];
}

/** Asks each node once. Rejects with MesozooError. */
export function measureSteps(call: SlurmContext, steps: readonly JobStep[]): Promise<StepUsage[]> {
  const script = readFileSync(join(import.meta.dirname, 'measure-tasks.pl'), 'utf8');
  const nodes = new Map<string, Promise<TaskUsage[]>>();
  const measureNode = async ({ job }: JobStep, rank: number) => {
    const request = { taskId: job.task.taskId, rank, argv: ['perl', '-e', script] };
    const reply = await requestTask(call, 'task.exec', request, { idempotent: true });
    const { stdout, stderr, exitCode } = reply as ExecResult;
    const { hostname, nodeName } = job.attempt!.ranks?.[rank] ?? job.attempt!;
    if (exitCode !== 0)
      throw new MesozooError('LAUNCH_FAILED', `job ${job.id} on ${hostname}: ${stderr.trim()}`);
    return (stdout.match(/.+(?=\n)/g) ?? []).map((line) =>
      parseUsage(line, getListedNodeName(hostname, nodeName)),
    );
  };
  const getNode = (step: JobStep, rank: number) => {
    const key = `${step.task.taskId} ${rank}`;
    return nodes.get(key) ?? nodes.set(key, measureNode(step, rank)).get(key)!;
  };
  return Promise.all(
    steps.map(async (step) => {
      const all = await Promise.all(step.nodeIndices.map((rank) => getNode(step, rank)));
      // The shell of `srun --pty` is step 0, but is not marked as such.
      const names = [String(step.step), ...(step.record ? [] : ['batch'])];
      const tasks = all.flat().filter((task) => names.includes(task.step));
      return { step, tasks: tasks.sort((a, b) => a.rank - b.rank) };
    }),
  );
}

function parseUsage(line: string, hostname: string): TaskUsage {
  const words = line.split(' ');
  const read = (position: number) => Number(words[position]) || 0;
  return {
    step: words[0]!,
    rank: read(1),
    hostname,
    virtualKiB: read(2),
    residentKiB: read(3),
    peakKiB: read(4),
    pageFaults: read(5),
    cpuSeconds: read(6) / TICKS_PER_SECOND,
    readBytes: read(7),
    writtenBytes: read(8),
    pids: words[9] ?? '',
  };
}
