/** Draws the users' task requests: plain ones, to which a seed adds some of the API's features. */
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { SeededRandom } from '../../core/random.ts';
import { HOME } from '../../processes/host-faults.ts';
import { type TaskRecord, taskEnvironment } from '../../records/task-records.ts';
import { withDuration, withSize } from './varied-request.ts';

/** Outlasts every run, so a run completes only if the kill, limit or lease of such a task works. */
export const ENDLESS_COMMAND = 'sleep 100000';
export const QUEUES = ['default', 'team/a', 'team/b', 'batch'];

export interface DrawContext {
  readonly random: SeededRandom;
  /** The user's acknowledged tasks, oldest first. */
  readonly known: readonly TaskRecord[];
  readonly wallMs: number;
  /** A session that nothing keeps alive. */
  readonly session: string | undefined;
}

export function drawPlainRequest({ random, known }: DrawContext, key: string): SubmitInput {
  const exitCode = random.chance(0.75) ? 0 : random.integer(1, 5);
  const seconds = random.pick([0.05, 0.3, 1, 2.5]);
  const cpus = random.pick([0.5, 1, 2, 3]);
  const mem = random.pick([64, 512, 2048]);
  const dependsOn = random.chance(0.3) && known.length > 0 ? drawPredecessors(random, known) : [];
  const trap = random.chance(0.1) ? "trap '' TERM; " : '';
  return {
    name: key,
    cwd: random.chance(0.75) ? HOME : '/tmp',
    command: `${trap}sleep ${seconds}; exit ${exitCode}`,
    env: {
      [taskEnvironment.key]: key,
      [taskEnvironment.cpus]: String(cpus),
      [taskEnvironment.mem]: String(mem),
    },
    resources: { cpus, mem, ports: random.pick([0, 0, 1, 3]) },
    dependsOn,
    queue: random.pick(QUEUES),
    idempotencyKey: key,
    ...random.pick([{}, {}, { requeue: true }, { requeue: false }, { requeue: false }]),
    killGraceSeconds: 0.3,
    retry: { attempts: random.pick([1, 1, 2, 3]), delaySeconds: 0.2 },
    ...(random.chance(0.1) && { timeoutSeconds: 0.5 }),
  };
}

/** Returns any earlier task, which has often ended, and up to two of the latest. */
function drawPredecessors(random: SeededRandom, known: readonly TaskRecord[]) {
  const latest = known.slice(Math.max(0, known.length - random.integer(0, 2)));
  return [
    random.pick(known).taskId!,
    ...latest.map(({ taskId }) => ({ taskId: taskId!, when: 'ended' as const })),
  ];
}

/** Prefers the latest tasks, which have probably not ended. */
export function pickRecent({ random, known }: Pick<DrawContext, 'random' | 'known'>): TaskRecord {
  return random.pick(known.slice(-random.pick([1, 3, 6, known.length])));
}

/** Returns the fields that a feature changes, or false if it does not suit the request. */
type Feature = (context: DrawContext, request: SubmitInput) => Partial<SubmitInput> | false;

const features = {
  small: (_, request) => withSize(request, 0.25, 32),
  long: ({ random }, request) => withDuration(withSize(request, 0.5, 64), random.integer(4, 8)),
  endless: ({ random }, request) => ({
    ...withSize(request, 0.25, 32),
    command: `${random.pick(['', "trap '' TERM; "])}${ENDLESS_COMMAND}`,
  }),
  // Faults and further commands then meet an attempt that is being stopped.
  slowStop: ({ random }, request) => ({
    ...withSize(request, 0.25, 32),
    command: "trap '' TERM; sleep 8",
    killGraceSeconds: random.pick([2, 4]),
    timeoutWarning: { signal: 'SIGWINCH', beforeSeconds: 1 },
    ...(random.chance(0.5) && { timeoutSeconds: 0.5 }),
  }),
  crash: () => ({ command: 'sleep 0.2; kill -9 $$' }),
  retryPolicy: ({ random }, { command }) => ({
    command: command!.replace(/exit 0$/, `exit ${random.integer(0, 3)}`),
    retry: {
      attempts: 3,
      delaySeconds: 0.2,
      backoffFactor: 10,
      maxDelaySeconds: 1,
      nonRetryableExitCodes: [3, 4],
    },
  }),
  unreachableWait: ({ random }) => ({ unreachableSeconds: random.pick([0, 2, 10]) }),
  array: ({ random }, request) => ({
    ...(!request.command!.endsWith(ENDLESS_COMMAND) &&
      withDuration(request, random.pick([0.005, 0.1, 0.5]))),
    array: {
      indices: `1-${random.pick([3, 3, 6])}`,
      ...(random.chance(0.6) && { atOnce: random.integer(1, 3) }),
      ...(random.chance(0.3) && { maxFails: random.integer(0, 2) }),
    },
  }),
  // Only one fits on an agent, and they are short, so that the master runs them in series.
  shortArray: ({ random }, request) =>
    random.chance(0.3) && {
      ...withSize(request, 3, 64),
      resources: { cpus: 3, mem: 64 },
      command: 'sleep 0.02',
      requeue: undefined,
      array: { indices: '1-25' },
    },
  // Its elements start and end while the commits of others are under way.
  wideArray: ({ random }, request) =>
    random.chance(0.3) && {
      ...withSize(request, 0.25, 32),
      command: `sleep ${random.pick([0.005, 0.1])}`,
      array: { indices: '1-20', atOnce: random.integer(4, 10) },
    },
  gang: ({ random }, { array }) =>
    !array && {
      gang: {
        ranks: random.integer(2, 3),
        perAgent: random.integer(1, 2),
        endsWithFirst: random.chance(0.3),
      },
    },
  dependencies: (context) =>
    context.known.length > 0 && {
      dependsOn: Array.from({ length: context.random.integer(1, 2) }, () =>
        drawDependency(context),
      ),
      dependsOnAny: context.random.chance(0.3),
    },
  elementWise: ({ random, known }, request) => {
    const taskId = known.findLast((record) => record.request.array)?.taskId;
    const when = random.pick(['finished', 'ended', 'failed'] as const);
    return (
      taskId !== undefined &&
      request.array?.indices === '1-3' && {
        dependsOn: [{ taskId, when, elements: 'same' }],
        dependsOnAny: false,
      }
    );
  },
  held: () => ({ held: true }),
  begin: ({ random, wallMs }) => ({ beginAtMs: wallMs + random.integer(0, 5000) }),
  deadline: ({ random, wallMs }, { beginAtMs = wallMs }) => ({
    deadlineAtMs: beginAtMs + random.integer(1000, 6000),
  }),
  timeLimit: ({ random }) => ({ timeoutSeconds: random.pick([0.3, 1, 2]) }),
  taskLease: (context) =>
    context.known.length > 0 && { lease: { taskId: pickRecent(context).taskId! } },
  sessionLease: ({ session }) => session !== undefined && { lease: { session } },
  singleton: ({ random }) => ({ name: random.pick(['backup', 'report']), singleton: true }),
  constraint: ({ random }, { gang }) =>
    !gang && { constraints: [{ attribute: 'hostname', not: `agent${random.integer(1, 2)}` }] },
  antiAffinity: (_, { gang, array, singleton }) =>
    !gang &&
    !array &&
    !singleton && { name: 'apart', constraints: [{ attribute: 'hostname', unique: true }] },
  revocable: (_, { gang, requeue }) => !gang && { revocable: true, requeue: requeue || undefined },
  priority: ({ random }) => ({ priority: random.integer(-2, 2) }),
  payload: (_, { idempotencyKey }) => ({ sealedEnv: { TOKEN: `of ${idempotencyKey}` } }),
  notification: () => ({ notify: 'http://localhost/ended' }),
} satisfies Record<string, Feature>;

/** Two such requests do not fit into one multi, and three not into a message of 1 MB. */
const addLargeVariables: Feature = (_, { env, array, gang }) => {
  const variables = [...'ABCDEFG'].map((letter) => [`LARGE_${letter}`, letter.repeat(55_000)]);
  return !array && !gang && { env: { ...env, ...Object.fromEntries(variables) } };
};

export function hasLargeVariables({ env }: SubmitInput): boolean {
  return env?.LARGE_A !== undefined;
}

/** The probability that a request has each feature. */
export type FeatureMix = ReadonlyMap<Feature, number>;

/** Each seed leaves out some features, so that the others meet more often (swarm testing). */
export function drawFeatureMix(random: SeededRandom): FeatureMix {
  const mix = new Map<Feature, number>();
  for (const feature of Object.values(features)) mix.set(feature, random.pick([0, 0, 0.1, 0.3]));
  mix.set(features.small, random.pick([0.3, 0.9]));
  mix.set(features.array, random.pick([0, 0.2, 0.5]));
  // Few seeds have them, because they make a run slow.
  if (random.fork('large').chance(0.04)) mix.set(addLargeVariables, 0.5);
  return mix.set(features.elementWise, 0.3);
}

export function addFeatures(
  context: DrawContext,
  mix: FeatureMix,
  plain: SubmitInput,
): SubmitInput {
  let request = plain;
  for (const [feature, probability] of mix)
    if (context.random.chance(probability)) request = { ...request, ...feature(context, request) };
  return request;
}

export function drawDependency(context: Pick<DrawContext, 'random' | 'known'>) {
  const { random } = context;
  const { taskId, request } = pickRecent(context);
  return {
    taskId: taskId!,
    when: random.pick(['finished', 'finished', 'ended', 'ended', 'failed', 'started'] as const),
    ...(request.array && random.chance(0.5) && { elements: random.pick(['1', '2-3']) }),
  };
}
