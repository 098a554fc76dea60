/** Values of a job that several of the tables and documents show. */
import { spawnSync } from 'node:child_process';
import { constants } from 'node:os';
import type { Dependency } from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { tryReadText } from '#runtime/basics/try-read.ts';
import { getOwnUser, type Job, type JobWith, type LabelField } from '../job.ts';
import { formatSlurmMemory, limitSeconds, mebibytes } from '../values.ts';

export type FormatMemory = (memMiB: number) => string;

export interface UnixAccount {
  readonly uid?: number | undefined;
  readonly gid?: number | undefined;
  readonly group?: string | undefined;
}

const LOOKUP_TIMEOUT_MS = 5_000;
const accounts = new Map<string, UnixAccount>();

/** Empty for a user who has no account on this host. */
export function getUnixAccount({ user }: JobWith): UnixAccount {
  return accounts.get(user) ?? accounts.set(user, readUnixAccount(user)).get(user)!;
}

function readUnixAccount(user: string): UnixAccount {
  const [uid, gid] =
    user === getOwnUser()
      ? [process.getuid?.(), process.getgid?.()]
      : (findEntry('passwd', 0, user)?.slice(2, 4).map(Number) ?? []);
  if (gid === undefined) return {};
  return { uid, gid, group: findEntry('group', 2, String(gid))?.[0] };
}

/** The file comes first, because asking the name service costs a process. */
function findEntry(database: string, column: number, value: string): string[] | undefined {
  const findIn = (text: string | undefined) =>
    text
      ?.split('\n')
      .map((line) => line.split(':'))
      .find((entry) => entry[column] === value);
  const options = { encoding: 'utf8', timeout: LOOKUP_TIMEOUT_MS } as const;
  return (
    findIn(tryReadText(`/etc/${database}`)) ??
    findIn(spawnSync('getent', [database, '--', value], options).stdout)
  );
}

/** When the job could first be scheduled. Undefined while a hold or a dependency blocks it. */
export function getEligibleMs({
  task,
  startMs,
  state,
}: JobWith<'history' | 'submittedAtMs'>): number | undefined {
  const { history, request, held, array, submittedAtMs } = task;
  if (state === 'PENDING' && (request.beginAtMs ?? 0) > Date.now()) return request.beginAtMs;
  if (state === 'PENDING' && (held || array?.held || task.state === 'TASK_BLOCKED'))
    return undefined;
  const queued = history.findLast((entry) => entry.state === 'TASK_QUEUED');
  return queued?.atMs ?? (startMs === undefined && state !== 'PENDING' ? undefined : submittedAtMs);
}

/** The actual start or, for a pending job, the expected one. */
export function getExpectedStartMs(job: JobWith<'expectedStartMs'>): number | undefined {
  return job.startMs ?? job.endMs ?? job.task.expectedStartMs ?? job.task.request.beginAtMs;
}

export function getExpectedEndMs(
  job: JobWith<'expectedStartMs' | 'request.timeoutSeconds'>,
): number | undefined {
  const [startMs, { timeoutSeconds }] = [getExpectedStartMs(job), job.task.request];
  return (
    job.endMs ?? (startMs && timeoutSeconds && startMs + job.suspendedMs + timeoutSeconds * 1000)
  );
}

/** The dependencies that a pending job still waits for. Needs `explainWaiting`. */
export function formatDependency(job: JobWith<LabelField<'dependency'>>): string | undefined {
  const { state, task, dependencies = [] } = job;
  const text = job.label('dependency');
  if (task.reason === 'REASON_DEPENDENCY_FAILED') return text;
  if (!text || state !== 'PENDING') return undefined;
  const isMet = ({ taskId, when }: Dependency) => {
    const { state: other = 'unknown' } = dependencies.find((each) => each.taskId === taskId) ?? {};
    // The master reports states only while the job is blocked, and only for a limited number of
    // dependencies. Without a state, we count a dependency as open for as long as the job is
    // blocked.
    if (other === 'unknown') return task.state !== 'TASK_BLOCKED';
    return isFinal(other) || (when === 'started' && other === 'TASK_RUNNING');
  };
  // Anyone can set the label, so it is split here without being validated.
  const terms = text.split(/[,?]/).flatMap((part) => {
    const [kind, ...ids] = (/^\d/.test(part) ? `afterany:${part}` : part).split(':');
    return ids.map((id) => `${kind}:${id}`);
  });
  const requested = task.request.dependsOn.filter((each) => typeof each === 'object');
  const remaining = terms.filter((_, at) => at < requested.length && !isMet(requested[at]!));
  if (task.request.singleton && job.reason === 'Dependency') remaining.push('singleton');
  return (
    remaining.map((term) => `${term}(unfulfilled)`).join(text.includes('?') ? '?' : ',') ||
    undefined
  );
}

/** In accounting, the signal that ends a cancelled or timed-out job shows only in its steps. */
export function getAccountedExitCode({ state, exitCode }: Job): string {
  return state === 'CANCELLED' || state === 'TIMEOUT' ? '0:0' : exitCode;
}

/** The exit code and the signal as one number, as wait(2) returns them. */
export function getWaitStatus(exitCode: string): number {
  const [code = 0, signal = 0] = exitCode.split(':').map(Number);
  return code * 256 + signal;
}

export function getSignalName(signal: number): string | undefined {
  return Object.entries(constants.signals).find(([, number]) => number === signal)?.[0];
}

export function getTasks(job: JobWith<LabelField<'ntasks'>>): number {
  return Number(job.label('ntasks') ?? 1);
}

export function getNice(job: JobWith<LabelField<'nice'>>): number {
  return Math.max(0, -job.task.request.priority) || Number(job.label('nice') ?? 0);
}

export function getQos(job: JobWith): string {
  return job.label('qos') ?? 'normal';
}

export function getMinimumSeconds(job: Job): number {
  return limitSeconds.read(job.label('time-min') ?? '0') ?? 0;
}

export function getMemoryPerCpuMiB(job: JobWith<LabelField<'mem-per-cpu'>>): number | undefined {
  return mebibytes.read(job.label('mem-per-cpu') ?? '');
}

/** The generic resources that the given options request: `gres:gpu:2`. */
export function formatGenericResources(
  job: JobWith<'request.resources' | LabelField<'gpus' | 'gpus-per-task' | 'gres'>>,
  per: 'job' | 'node' | 'task',
): string | undefined {
  const [perJob, perTask] = [job.label('gpus'), job.label('gpus-per-task')];
  const { gpus } = job.task.request.resources;
  if (per !== 'node') return (per === 'job' ? perJob : perTask)?.replace(/^/, 'gres:gpu:');
  const gres = job.label('gres')?.replace(/^|(?<=,)/g, 'gres:');
  return gres ?? (gpus > 0 && !perJob && !perTask ? `gres:gpu:${gpus}` : undefined);
}

/** In the order of squeue and scontrol. A job without a memory request has none until it starts. */
export function listTrackedResources(
  job: JobWith<'request.resources'>,
): [name: string, amount: number][] {
  const cpus = job.total('cpus');
  return Object.entries({
    cpu: cpus,
    mem: job.total('mem'),
    node: job.nodes,
    billing: cpus,
    'gres/gpu': job.total('gpus'),
  }).filter(([, amount]) => amount > 0);
}

export function formatTrackedResources(
  resources: readonly [name: string, amount: number][],
  formatMemory: FormatMemory = formatSlurmMemory,
): string {
  return resources
    .map(([name, amount]) => `${name}=${name === 'mem' ? formatMemory(amount) : amount}`)
    .join();
}
