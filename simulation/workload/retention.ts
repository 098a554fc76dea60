/**
 * Workload and checker of what is kept: arrays, workflows and dependents outlast a short retention
 * time, while masters and agents restart with clocks that are a year off.
 */
import { deriveTaskId } from '#actors/framework/tasks/model/identity.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { encode } from '#protocol/core/codec.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { AUTOMATIC_KEY_PREFIX } from '#protocol/tasks/history-api.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { Lifetime } from '../core/lifetime.ts';
import type { SeededRandom } from '../core/random.ts';
import type { Profile } from '../faults/profile.ts';
import { SimulatedConnection } from '../network/connection.ts';
import { type AgentNode, makeAgentNode } from '../nodes/agent.ts';
import { makeMasterNode } from '../nodes/master.ts';
import { CLUSTER, type ClusterNode } from '../nodes/node.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import { TaskOracle } from '../oracles/task-oracle.ts';
import type { World } from '../world/world.ts';
import { AGENT } from './tasks.ts';
import type { Workload } from './workload.ts';

const KEPT_MS = 20_000;
/** Two clocks that are right differ by up to six seconds. */
const SKEW_MS = 7_000;
const SAMPLE_INTERVAL_MS = 500;
const YEAR_MS = 365 * DAY_MS;

interface Submitted {
  /** The least time that a success takes. */
  readonly runMs: number;
  readonly sentAtMs: number;
  /** The tasks that keep this one in use, including itself. */
  readonly users: Submitted[];
  createdAtMs?: number;
  /** A lower bound. */
  endedAtMs?: number;
}

export class RetentionWorkload implements Workload {
  readonly nodes: readonly ClusterNode[];
  private readonly world: World;
  private readonly random: SeededRandom;
  private readonly masters: readonly ReturnType<typeof makeMasterNode>[];
  private readonly agents: readonly AgentNode[];
  private readonly connection: SimulatedConnection;
  private readonly tasks = new Map<string, Submitted>();
  /** Includes the elements of arrays. */
  private readonly createdIds = new Set<string>();
  /** The tasks that have lost their hosts so often that they wait for their owner. */
  private readonly heldIds = new Set<string>();
  private readonly hasWrongClocks: boolean;
  /** The description of each record and sandbox at the last sample, with the id of its task. */
  private kept = new Map<string, string>();
  private isIssuing = true;

  constructor(world: World, logOracle: LogOracle, profile: Profile) {
    this.world = world;
    this.random = world.random.fork('retention');
    this.masters = Array.from({ length: profile.masters }, (_, index) =>
      makeMasterNode(world, index + 1, logOracle, {}, { count: 0 }, { timeMs: KEPT_MS }),
    );
    this.agents = Array.from({ length: profile.agents }, (_, index) =>
      makeAgentNode({
        world,
        number: index + 1,
        total: AGENT,
        timing: { sandboxRetentionMs: KEPT_MS },
        onStart: () => undefined,
        onEnd: () => undefined,
      }),
    );
    this.nodes = [...this.masters, ...this.agents];
    this.hasWrongClocks = this.random.chance(0.6);
    for (const { process } of this.hasWrongClocks ? this.nodes : [])
      process.drawClockStepMs = () =>
        process.runs > 1 ? this.random.pick([0, YEAR_MS, YEAR_MS, -YEAR_MS]) : 0;
    const oracle = new TaskOracle(world.violations, AGENT, {
      onCreated: (taskId) => {
        this.createdIds.add(taskId);
        const task = this.tasks.get(taskId);
        if (task) task.createdAtMs = world.nowMs;
      },
      onState: (taskId, { state, chart }) => {
        if (chart?.held) this.heldIds.add(taskId);
        else this.heldIds.delete(taskId);
        const task = this.tasks.get(taskId);
        if (task && isFinal(state))
          task.endedAtMs = task.sentAtMs + (state === 'TASK_FINISHED' ? task.runMs : 0);
      },
    });
    logOracle.onSlot((slot) => oracle.slot(slot));
    const names = { node: 'user', inbox: '_INBOX.user' };
    this.connection = new SimulatedConnection(world.server, new Lifetime('user'), names);
    this.sample();
  }

  stopIssuing(): void {
    this.isIssuing = false;
  }

  probe(): void {
    for (const taskId of this.heldIds) this.publish('task.release', { taskId });
  }

  isDone(): boolean {
    return this.describeIncomplete() === '';
  }

  /** What a clock has stamped while it was ahead stays for a year. All else must expire. */
  describeIncomplete(): string {
    const live = [...this.tasks].filter(([, task]) => task.createdAtMs && !task.endedAtMs);
    const left = this.hasWrongClocks ? [] : [...this.kept.keys()];
    return [...live.map(([id]) => `task ${id}`), ...left].slice(0, 5).join(', ');
  }

  check(): void {
    // The checks run on every sample.
  }

  private sample(): void {
    this.world.scheduler.after(SAMPLE_INTERVAL_MS * 1000, () => this.sample());
    if (this.isIssuing && this.random.chance(0.2)) this.submitWork();
    const before = this.kept;
    this.kept = new Map();
    for (const { name, history } of this.masters)
      for (const id of this.createdIds)
        if ('body' in (history.get(id) ?? {})) this.kept.set(`the record of ${id} on ${name}`, id);
    for (const { name, taskProcesses } of this.agents)
      for (const sandbox of taskProcesses.listSandboxes())
        this.kept.set(`the sandbox ${sandbox} on ${name}`, sandbox.split('.')[0]!);
    for (const [what, id] of before) if (!this.kept.has(what)) this.checkDeletion(what, id);
  }

  private checkDeletion(what: string, taskId: string): void {
    const { nowMs, violations } = this.world;
    const task = this.tasks.get(taskId.split('_')[0]!)!;
    for (const { createdAtMs, endedAtMs = nowMs } of task.users) {
      // The request was lost, or has come so late that the task was no longer there to be joined.
      if (createdAtMs === undefined || createdAtMs > task.createdAtMs! + SAMPLE_INTERVAL_MS)
        continue;
      const ageMs = Math.round(nowMs - endedAtMs);
      if (ageMs < KEPT_MS - SKEW_MS)
        violations.report('in-use-is-kept', `${what} is deleted ${ageMs} ms after its last use`);
    }
  }

  private submitWork(): void {
    const run = `${AUTOMATIC_KEY_PREFIX}${this.tasks.size}`;
    const kind = this.random.pick(['single', 'array', 'workflow', 'dependency']);
    if (kind === 'array')
      return void this.submit(run, 15, { array: { indices: '1-3', atOnce: 1 } });
    const key = kind === 'workflow' ? `${run}/first` : run;
    const { users } = this.submit(key, 1);
    if (kind === 'workflow') users.push(this.submit(`${run}/second`, 45));
    if (kind === 'dependency')
      users.push(this.submit(`${run}-next`, 45, { dependsOn: [deriveTaskId(key, LOCAL_USER)] }));
  }

  private submit(key: string, seconds: number, more: Partial<SubmitInput> = {}): Submitted {
    const runMs = seconds * 1000 * (more.array ? 3 : 1);
    const task: Submitted = { runMs, sentAtMs: this.world.nowMs, users: [] };
    task.users.push(task);
    this.tasks.set(deriveTaskId(key, LOCAL_USER), task);
    const resources = { cpus: 0.1, mem: 32 };
    const request = { name: 'job', command: `sleep ${seconds}`, idempotencyKey: key, resources };
    this.publish('task.submit', { ...request, ...more });
    return task;
  }

  private publish(endpoint: 'task.submit' | 'task.release', body: Record<string, unknown>): void {
    this.connection.publish(createSubjects(CLUSTER).endpoint(endpoint), encode(body, 'json'));
  }
}
