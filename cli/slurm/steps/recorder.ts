/** Numbers a job's steps, and writes their start and end to its report (../records/report.ts). */
import { existsSync, readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { IndexSet } from '#protocol/tasks/arrays/index-ranges.ts';
import { replaceFileSync } from '#runtime/storage/blocking-files.ts';
import {
  formatReport,
  parseReport,
  type StepRecord,
  type StepReport,
  withRecord,
} from '../records/report.ts';
import type { CurrentJob } from './current-job.ts';
import type { NodeShare } from './layout.ts';
import type { TaskEnd } from './local-task.ts';
import { tryLock } from './locks.ts';

const PAUSE_MAX_MS = 20;
const NAME_LENGTH_MAX = 64;

interface StepStart {
  readonly name: string;
  readonly nodes: readonly number[];
  readonly shares: readonly NodeShare[];
  readonly limitSeconds: number;
}

/** Resolves with the record, which has the step's id. Rejects with the system's error. */
export async function recordStart(
  job: CurrentJob,
  { name, nodes, shares, limitSeconds }: StepStart,
): Promise<StepRecord> {
  const sum = (select: (share: NodeShare) => number) =>
    shares.reduce((all, share) => all + select(share), 0);
  const indices = new IndexSet();
  for (const node of nodes.toSorted((a, b) => a - b)) indices.add(node);
  return updateReport(job, ({ count }) => ({
    // The command of such a job is its step 0.
    id: Math.max(count, job.kind === 'command' ? 1 : 0),
    name: name.slice(0, NAME_LENGTH_MAX),
    startSeconds: Math.floor(Date.now() / 1000),
    tasks: sum(({ ranks }) => ranks.length),
    nodes: indices.toString(),
    cpus: sum(({ reportedCpus }) => reportedCpus),
    gpus: sum(({ gpus }) => gpus),
    memMiB: sum(({ memMiB }) => memMiB ?? 0),
    limitSeconds,
    pid: process.pid,
    ...{ elapsedSeconds: 0, status: 0, timedOut: 0, userMs: 0, systemMs: 0, maxKiB: 0, meanKiB: 0 },
  }));
}

/** Rejects with the system's error. */
export async function recordEnd(
  job: CurrentJob,
  step: StepRecord,
  ends: readonly TaskEnd[],
  timedOut: boolean,
): Promise<void> {
  const sum = (field: 'userMs' | 'systemMs' | 'maxKiB') =>
    Math.round(ends.reduce((all, { usage }) => all + (usage?.[field] ?? 0), 0));
  await updateReport(job, () => ({
    ...toEnded(step, Math.max(...ends.map(({ status }) => status))),
    timedOut: Number(timedOut),
    userMs: sum('userMs'),
    systemMs: sum('systemMs'),
    maxKiB: Math.max(...ends.map(({ usage }) => usage?.maxKiB ?? 0)),
    meanKiB: Math.round(sum('maxKiB') / ends.length),
  }));
}

function toEnded(step: StepRecord, status: number): StepRecord {
  const elapsedSeconds = Math.max(0, Math.floor(Date.now() / 1000) - step.startSeconds);
  return { ...step, pid: 0, elapsedSeconds, status };
}

/** Replaces the file by renaming, so that the agent never reads a part of it. */
async function updateReport(
  job: CurrentJob,
  build: (report: StepReport) => StepRecord,
): Promise<StepRecord> {
  // Steps can run concurrently (`srun work &`), and each srun rewrites the whole report. Without
  // the lock, two could take the same step id or lose each other's record. We cannot block on the
  // lock, so we retry after a random pause.
  let lock = await tryLock(job, `report ${job.node}`);
  for (; lock === undefined; lock = await tryLock(job, `report ${job.node}`))
    await pause(Math.random() * PAUSE_MAX_MS);
  try {
    const [path, draft] = [join(job.directory, '../report'), join(job.directory, 'report')];
    const before = parseReport(existsSync(path) ? readFileSync(path, 'utf8') : undefined);
    // An srun that was killed could not record that its tasks were killed with it.
    const killed = before.steps
      .filter(({ pid }) => pid > 0 && !existsSync(`/proc/${pid}`))
      .map((step) => toEnded(step, constants.signals.SIGKILL));
    const step = build(before);
    const report = [...killed, step].reduce(withRecord, before);
    // The default mode is 0o600. The report is no secret, so the job's umask decides who may read
    // it, as for any other file that the job creates.
    replaceFileSync(path, formatReport(report), { draft, mode: 0o666 });
    return step;
  } finally {
    lock.close();
  }
}
