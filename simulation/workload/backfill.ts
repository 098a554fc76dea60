/**
 * Workload of backfill: more work than the agents can run, with time limits, gangs and GPUs. It has
 * its own masters and agents, because the checks of `TaskWorkload` assume one process per attempt.
 */
import type { MasterActor } from '#actors/master/master.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { ExplainReply } from '#protocol/tasks/task-views.ts';
import {
  type Amounts,
  BackfillChecker,
  type BackfillState,
  type TaskShape,
} from '../checkers/scheduling/backfill.ts';
import { Lifetime } from '../core/lifetime.ts';
import type { SeededRandom } from '../core/random.ts';
import type { Profile } from '../faults/profile.ts';
import { SimulatedConnection } from '../network/connection.ts';
import { type AgentNode, makeAgentNode } from '../nodes/agent.ts';
import { makeMasterNode } from '../nodes/master.ts';
import { CLUSTER, type ClusterNode, makeClientNode } from '../nodes/node.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import { getTaskKey, ProcessOracle } from '../oracles/process-oracle.ts';
import { TaskOracle } from '../oracles/task-oracle.ts';
import { type TaskRecord, TaskRecords, taskEnvironment } from '../records/task-records.ts';
import type { World } from '../world/world.ts';
import { TaskClient } from './task-users/task-client.ts';
import { AGENT } from './tasks.ts';
import type { Workload } from './workload.ts';

const SAMPLE_INTERVAL_MS = 250;
/** Time for the agents to register with a new leader. */
const SETTLED_AFTER_MS = 2000;
const EXPLAIN_INBOX = '_INBOX.explain';

export class BackfillWorkload implements Workload {
  readonly records = new TaskRecords();
  readonly nodes: readonly ClusterNode[];
  private readonly world: World;
  private readonly masters: readonly ClusterNode<MasterActor>[];
  private readonly agents: readonly AgentNode[];
  private readonly client: ClusterNode<TaskClient>;
  private readonly processes: ProcessOracle;
  private readonly checker: BackfillChecker;
  private readonly connection: SimulatedConnection;
  private leader: { readonly actor: MasterActor; readonly sinceMs: number } | undefined;

  /** The tasks with a revocable attempt since the last sample, and those that wait after one. */
  private readonly borrowing = new Set<string>();
  private readonly revoked = new Set<string>();

  constructor(world: World, logOracle: LogOracle, profile: Profile) {
    this.world = world;
    const hasRevocable = profile.backfill === 'withRevocable';
    if (hasRevocable) this.followRevocations(logOracle);
    this.checker = new BackfillChecker(world.violations);
    this.processes = new ProcessOracle(world.violations, AGENT);
    this.masters = Array.from({ length: profile.masters }, (_, index) =>
      makeMasterNode(world, index + 1, logOracle),
    );
    this.agents = Array.from({ length: profile.agents }, (_, index) =>
      makeAgentNode({
        world,
        number: index + 1,
        total: { ...AGENT, gpus: countGpus(index) },
        onStart: (process) => this.processes.started(process),
        onEnd: (process) => this.processes.ended(process),
      }),
    );
    this.client = makeClientNode(
      world,
      'user',
      (ports, run) =>
        new TaskClient(ports, {
          name: 'user',
          nowMs: () => world.nowMs,
          records: this.records,
          random: world.random.fork('backfill'),
          thinkMs: [50, 600],
          tasksMax: 60,
          mix: { submit: 1 },
          vary: (random, request) => toBackfillRequest(random, request, hasRevocable),
          run,
        }),
    );
    this.nodes = [...this.masters, ...this.agents, this.client];
    this.connection = new SimulatedConnection(world.server, new Lifetime('explain'), {
      node: 'explain',
      inbox: EXPLAIN_INBOX,
    });
    this.connection.subscribe(EXPLAIN_INBOX, ({ payload, status }) => {
      if (status === undefined) this.onExplained(decode(payload).value as unknown as ExplainReply);
    });
    this.sample();
  }

  stopIssuing(): void {
    this.client.process.actor?.stopIssuing();
  }

  probe(): void {
    // Polling tasks that have not run yet would take most of the simulation's time.
    if (this.records.acknowledged.every(({ key }) => this.processes.byKey.has(key)))
      this.client.process.actor?.probe();
  }

  isDone(): boolean {
    return this.describeIncomplete() === '';
  }

  describeIncomplete(): string {
    return [...this.records.byKey.values()]
      .filter(({ state }) => state === undefined || !isFinal(state))
      .slice(0, 5)
      .map(({ key, taskId, refused }) => `${key} ${taskId ?? refused ?? 'not acknowledged'}`)
      .join(', ');
  }

  check(): void {
    // The checks run on every sample.
  }

  private followRevocations(logOracle: LogOracle): void {
    const created: string[] = [];
    const promoted = new Set<string>();
    const tasks = new TaskOracle(
      this.world.violations,
      { ...AGENT, gpus: countGpus(0) },
      {
        onCreated: (taskId) => {
          created.push(taskId);
        },
        onState: (taskId, { state, attempt, attempts }) => {
          if (attempt?.revocable && state !== 'TASK_QUEUED') this.borrowing.add(taskId);
          if (attempts > 0 && state === 'TASK_QUEUED') this.revoked.add(taskId);
          else if (state !== 'TASK_STAGING') this.revoked.delete(taskId);
          if (attempt?.promotedAtMs === undefined || promoted.has(attempt.attemptId)) return;
          promoted.add(attempt.attemptId);
          this.onPromoted(taskId, created.slice(created.indexOf(taskId) + 1));
        },
      },
    );
    logOracle.onSlot((slot) => tasks.slot(slot));
  }

  private onPromoted(promotedId: string, laterIds: readonly string[]): void {
    const { acknowledged } = this.records;
    const promoted = acknowledged.find(({ taskId }) => taskId === promotedId);
    if (promoted === undefined) return;
    const later = acknowledged.filter(
      ({ taskId, request }) => laterIds.includes(taskId!) && request.name === promoted.request.name,
    );
    this.checker.onPromoted(toShape(promoted), later.map(toShape));
  }

  private sample(): void {
    this.world.scheduler.after(SAMPLE_INTERVAL_MS * 1000, () => this.sample());
    const state = this.observe();
    if (state === undefined) {
      this.checker.reset();
      return;
    }
    this.checker.checkReservations(state);
    this.borrowing.clear();
    const subject = createSubjects(CLUSTER).endpoint('task.explain');
    for (const { taskId } of this.checker.listFitting(state))
      this.connection.publish(subject, encode({ taskId }, 'json'), { reply: EXPLAIN_INBOX });
  }

  private onExplained(reply: ExplainReply): void {
    const state = this.observe();
    const task = state?.waiting.find(({ taskId }) => taskId === reply.taskId);
    if (task !== undefined) this.checker.checkExplanation(state!, task, reply);
  }

  /**
   * Returns undefined while tasks of an earlier leader run: the clocks of two masters differ by
   * seconds, and so do the ends that they expect.
   */
  private observe(): BackfillState | undefined {
    const { nowMs } = this.world;
    const actor = this.masters.find(
      ({ process }) => process.isRunning && process.actor?.state() === 'elected.leading.serving',
    )?.process.actor;
    if (actor !== this.leader?.actor) this.leader = actor && { actor, sinceMs: nowMs };
    if (this.leader === undefined || nowMs < this.leader.sinceMs + SETTLED_AFTER_MS)
      return undefined;
    const { sinceMs } = this.leader;
    const running = this.agents.map(({ taskProcesses }) =>
      taskProcesses.running().filter(({ isIdle }) => !isIdle),
    );
    if (running.flat().some(({ startedMs }) => startedMs < sinceMs + SAMPLE_INTERVAL_MS))
      return undefined;
    const waiting = this.records.acknowledged
      .filter(({ key, taskId }) => !this.processes.byKey.has(key) || this.revoked.has(taskId!))
      .map(toShape);
    return {
      nowMs,
      waiting,
      borrowing: [...this.borrowing],
      agents: this.agents.map(({ name }, index) => ({
        hostname: name,
        total: { ...AGENT, gpus: countGpus(index) },
        running: running[index]!.map((process) => {
          const { needs, limitMs } = toShape(this.records.byKey.get(getTaskKey(process))!);
          return { needs, limitEndMs: process.startedMs + limitMs };
        }),
      })),
      reservations: actor!.listReservations().flatMap(({ requestId, startsInMs, hostnames }) => {
        const record = this.records.acknowledged.find(({ taskId }) => taskId === requestId);
        return record ? [{ holder: toShape(record), startMs: nowMs + startsInMs, hostnames }] : [];
      }),
    };
  }
}

function countGpus(agentIndex: number): number {
  return agentIndex < 2 ? 2 : 0;
}

function toShape({ taskId, request }: TaskRecord): TaskShape {
  return {
    taskId: taskId!,
    needs: request.resources as Amounts,
    ranks: request.gang?.ranks ?? 1,
    limitMs: (request.timeoutSeconds ?? Number.POSITIVE_INFINITY) * 1000,
  };
}

/**
 * Some limits are generous, some end the task, and some are missing. Tasks of any length share a
 * name, so that their predicted run times are wrong.
 */
function toBackfillRequest(
  random: SeededRandom,
  { idempotencyKey }: SubmitInput,
  hasRevocable: boolean,
): SubmitInput {
  const kind = random.weighted({ small: 6, large: 1.5, gang: 1.5, gpu: 2 });
  const cpus = kind === 'large' ? 4 : random.pick(kind === 'gang' ? [2, 3] : [0.5, 1, 2]);
  const mem = random.pick([128, 128, 1024, 3072]);
  const seconds = random.pick([0.1, 1, 2, 4, 7]);
  return {
    name: kind!,
    idempotencyKey,
    command: `sleep ${seconds}`,
    env: {
      [taskEnvironment.key]: idempotencyKey!,
      [taskEnvironment.cpus]: String(cpus),
      [taskEnvironment.mem]: String(mem),
    },
    resources: { cpus, mem, gpus: kind === 'gpu' ? random.pick([1, 2]) : 0 },
    ...(kind === 'gang' && { gang: { ranks: random.pick([2, 3]) } }),
    ...(random.chance(0.9) && {
      timeoutSeconds: Math.max(0.5, seconds * random.pick([0.8, 1.05, 1.05, 3])),
    }),
    ...(hasRevocable && kind !== 'gang' && random.chance(0.5) && { revocable: true }),
  };
}
