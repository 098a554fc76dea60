/** The NodeManagers as tasks. The cluster's list of them is the scaler's only durable state. */
import {
  type Client,
  type ErrorCode,
  isFinal,
  MesozooError,
  type RequestOf,
  type SubmitInput,
  type TaskState,
  type TaskView,
} from 'mesozoo/client';
import type { Obstacle } from './decide.ts';

/** The service of hadoop.yaml whose instance has the NodeManagers' settings, and holds their lease. */
const HOLDER_NAME = 'nodemanagers';
const TASK_NAME = 'nodemanager';
/** The memory of the NodeManager's own JVM. */
const OVERHEAD_MIB = 448;
/** An agent is avoided if this many NodeManagers have failed at their start within this time. */
const FAILURES_MAX = 2;
const FAILURE_WINDOW_MS = 300_000;
const START_MS = 60_000;
/** The most constraints that a task can have. */
const AVOIDED_MAX = 32;
/** The errors for a role that the owner may not use, and for an invalid size or role. */
const REFUSALS: readonly ErrorCode[] = ['NOT_ALLOWED', 'BAD_REQUEST'];
/** A task holds resources in these states. */
const PLACED_STATES: TaskState[] = [
  'TASK_STAGING',
  'TASK_STARTING',
  'TASK_RUNNING',
  'TASK_KILLING',
];

export interface NodeTasks {
  readonly holder: TaskView;
  readonly nodeMiB: number;
  /** The tasks that have not ended, in the order of submission. */
  readonly live: readonly TaskView[];
  /** The last failure on each agent that is avoided. */
  readonly failures: readonly TaskView[];
}

export class NodeTaskClient {
  private readonly client: Client;
  private readonly owner: string;
  private readonly headAddress: string;
  /** Why the last submission was refused, if it was. */
  private refusal: string | undefined;

  constructor(client: Client, owner: string, headAddress: string) {
    this.client = client;
    this.owner = owner;
    this.headAddress = headAddress;
  }

  /** Rejects while the holder does not run. The cluster has then killed all NodeManagers. */
  async read(): Promise<NodeTasks> {
    const holders = await this.list({ name: HOLDER_NAME, states: ['TASK_RUNNING'] });
    const holder = holders.findLast(({ request }) => request.env.MESOZOO_SERVICE === HOLDER_NAME);
    if (holder === undefined) throw new Error(`the service ${HOLDER_NAME} does not run`);
    const recent = await this.list({ name: TASK_NAME, sinceMs: Date.now() - FAILURE_WINDOW_MS });
    const own = recent.filter(({ request }) => request.lease?.taskId === holder.taskId);
    return {
      holder,
      nodeMiB: Number(holder.request.env.NODE_MEM),
      live: own.filter(({ state }) => !isFinal(state)),
      failures: listRepeatedFailures(own),
    };
  }

  /**
   * Resolves with the ids of the new tasks; `explain` reports a refusal. Each idempotency key names
   * the task before it. A scaler that restarts while its last submission waits for a master
   * therefore repeats that one, and does not add to it.
   */
  async start(tasks: NodeTasks, count: number): Promise<string[]> {
    this.refusal = undefined;
    if (count === 0) return [];
    const filter = { name: TASK_NAME, owner: this.owner, order: 'newest', limit: 1 } as const;
    const [newest] = (await this.client.request('list', filter)).tasks;
    const started: string[] = [];
    try {
      while (started.length < count) {
        const idempotencyKey = `${tasks.holder.taskId} after ${started.at(-1) ?? newest?.taskId}`;
        const reply = await this.client.submit({ ...this.buildRequest(tasks), idempotencyKey });
        started.push(reply.taskId);
      }
    } catch (error) {
      if (!(error instanceof MesozooError && REFUSALS.includes(error.code))) throw error;
      this.refusal = error.message;
    }
    return started;
  }

  stop(taskId: string): Promise<void> {
    return this.client.kill(taskId);
  }

  /** Returns undefined if no NodeManager is queued or refused. */
  async explain({ live, failures }: NodeTasks): Promise<Obstacle | undefined> {
    if (this.refusal !== undefined) return { kind: 'permanent', description: this.refusal };
    const queued = live.find(({ state }) => state === 'TASK_QUEUED');
    if (queued === undefined) return undefined;
    const { taskId, request } = queued;
    const reply = await this.client.request('explain', { taskId });
    const { summary, remedy, waitingFor, expectedStartMs, tooLarge, quotaRole } = reply;
    if (waitingFor === 'constraints' && failures[0] !== undefined)
      return { kind: 'permanent', description: await this.describeFailure(failures[0]) };
    const description = remedy === undefined ? summary : `${summary} (remedy: ${remedy})`;
    if (tooLarge) return { kind: 'permanent', description };
    const isOwnQuota = quotaRole === request.queue;
    // A job waits for its turn as long as any other task would.
    const isDelayed =
      expectedStartMs !== undefined ||
      (waitingFor !== 'constraints' &&
        (await this.hasBatchTasks(isOwnQuota ? request.queue : undefined)));
    return { kind: isDelayed ? 'temporary' : isOwnQuota ? 'permanent' : 'unknown', description };
  }

  private buildRequest({ holder, nodeMiB, failures }: NodeTasks): SubmitInput {
    const { MESOZOO_SERVICE, MESOZOO_INSTANCE, ...env } = holder.request.env;
    return {
      name: TASK_NAME,
      command: 'exec "$DIRECTORY/nodemanager"',
      env: { ...env, HEAD_ADDRESS: this.headAddress },
      queue: env.NODE_ROLE,
      resources: { cpus: Number(env.NODE_CPUS), mem: nodeMiB + OVERHEAD_MIB, ports: 4 },
      constraints: failures.map((task) => ({ attribute: 'agentId', not: getAgentId(task) })),
      placement: 'spread',
      lease: { taskId: holder.taskId },
      requeue: false,
      // YARN runs the lost work again, and the replacement may need this task's share of a quota.
      labels: { 'mesozoo.replaceable': 'true' },
      // Only the NodeManager gets the signal. It reports its end, and stops its containers.
      killSignal: 'SIGTERM',
      killGraceSeconds: 20,
    };
  }

  /** Whether the role, or else the cluster, has tasks whose end would free resources. */
  private async hasBatchTasks(queue: string | undefined): Promise<boolean> {
    for await (const { name, request } of this.client.list({ queue, states: PLACED_STATES })) {
      // Of another user's task, the environment is hidden, but not the labels of an instance.
      const isInstance = request.labels?.service === name && 'instance' in request.labels;
      if (name !== TASK_NAME && !isInstance) return true;
    }
    return false;
  }

  private async describeFailure(task: TaskView): Promise<string> {
    const stderr = await this.client.output(task, { stream: 'stderr' }).catch(() => '');
    const cause = stderr.trim().split('\n').at(-1) || task.message;
    return `it fails on every agent, such as task ${task.number} on ${task.attempt!.hostname}: ${cause}`;
  }

  private list(filter: RequestOf<'list'>): Promise<TaskView[]> {
    return Array.fromAsync(this.client.list({ ...filter, owner: this.owner, order: 'oldest' }));
  }
}

/** Returns the queued tasks that avoid other agents than those which should be avoided now. */
export function listOutdated({ live, failures }: NodeTasks): TaskView[] {
  const avoided = failures.map(getAgentId).join();
  return live.filter(
    ({ state, request }) =>
      state === 'TASK_QUEUED' && request.constraints.map(({ not }) => not).join() !== avoided,
  );
}

function listRepeatedFailures(tasks: readonly TaskView[]): TaskView[] {
  const atStart = tasks.filter(
    ({ state, signal, attempt, endedAtMs }) =>
      state === 'TASK_FAILED' &&
      signal === undefined &&
      attempt !== undefined &&
      endedAtMs! - attempt.stagedAtMs < START_MS,
  );
  return [...Map.groupBy(atStart, getAgentId).values()]
    .filter(({ length }) => length >= FAILURES_MAX)
    .map((onAgent) => onAgent.at(-1)!)
    .slice(0, AVOIDED_MAX);
}

function getAgentId({ attempt }: TaskView): string {
  return attempt!.agentId;
}
