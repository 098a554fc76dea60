/** Test fixture: a real master, and a fake agent whose workers the test controls. */

import type { FakeAgent } from '#actors/master/testing/fake-agent.ts';
import { type RunningMaster, SmallCluster } from '#actors/master/testing/small-cluster.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { WorkerDeclaration } from '#protocol/tasks/calls/function-declaration.ts';
import {
  type Assignment,
  type CallResult,
  type CallUpdate,
  WORKER_LABEL,
  type WorkerOrder,
} from '#protocol/tasks/calls/worker-messages.ts';
import { MemoryHistory } from '../../history/memory-store.ts';

type Result = Partial<Omit<CallResult, 'sequence'>>;

/** Returns undefined to leave the call running. */
type Run = (assignment: Assignment) => Result | undefined;
const echo: Run = ({ input }) => ({ result: input });

/** A worker together with its agent's relay. */
export class FakeWorker {
  /** Every attempt that it has started, in order. */
  readonly started: Assignment[] = [];
  readonly running = new Map<number, Assignment>();
  readonly aborted = new Set<number>();
  readonly unacknowledged = new Map<number, CallResult>();
  run = echo;
  /** It reads no order, as with a blocked event loop. */
  isBlocked = false;
  refusal: string | undefined;
  readonly agent: FakeAgent;
  readonly attemptId: AttemptId;
  readonly taskId: string;
  readonly declaration: WorkerDeclaration;
  private epoch = 0;
  private received = 0;

  constructor(agent: FakeAgent, attemptId: AttemptId, declaration: WorkerDeclaration) {
    this.agent = agent;
    this.attemptId = attemptId;
    this.taskId = attemptId.split('.')[0]!;
    this.declaration = declaration;
  }

  receive(order: WorkerOrder): void {
    for (const sequence of this.unacknowledged.keys())
      if (sequence < order.oldest || order.acknowledged.includes(sequence))
        this.unacknowledged.delete(sequence);
    const kept = [...this.unacknowledged.values()];
    if (this.agent.attempts.get(this.attemptId)?.state !== 'TASK_RUNNING') {
      this.send({ results: kept, isEnded: true });
      return;
    }
    if (this.isBlocked) return;
    this.epoch = order.epoch;
    this.refusal ??= order.refusal;
    for (const sequence of order.aborted) this.aborted.add(sequence);
    const results = order.isPoll ? kept : [];
    for (const assignment of order.after <= this.received ? order.assignments : []) {
      if (assignment.sequence <= this.received) continue;
      this.received = assignment.sequence;
      this.started.push(assignment);
      this.running.set(assignment.sequence, assignment);
      const result = this.run(assignment);
      if (result !== undefined) results.push(this.record(assignment.sequence, result));
    }
    if (!order.isPoll && order.assignments.length === 0) return;
    const declaration = order.needsDeclaration ? JSON.stringify(this.declaration) : undefined;
    const state = { epoch: this.epoch, received: this.received, declaration };
    // Each part must fit into a message.
    do this.send({ state, results: results.splice(0, results[0]?.result?.[1000] ? 1 : 500) });
    while (results.length > 0);
  }

  finish(taskId: string, result: Result = {}): void {
    this.send({ results: [this.record(this.findSequence(taskId), result)] });
  }

  update(taskId: string, update: Omit<CallUpdate, 'sequence'>): void {
    this.send({ updates: [{ ...update, sequence: this.findSequence(taskId) }] });
  }

  /** Its process dies. By default it has started all that it has received. */
  crash(started = this.received): void {
    const report = JSON.stringify({ started });
    this.agent.status(this.attemptId, 'TASK_FAILED', { exitCode: 1, report, message: 'exit 1' });
  }

  private findSequence(taskId: string): number {
    return this.running.values().find((one) => one.taskId === taskId)!.sequence;
  }

  private record(sequence: number, result: Result): CallResult {
    const startedAtMs = this.agent.ports.clock.wallMs();
    const whole = { sequence, outcome: 'finished', startedAtMs, durationMs: 0, ...result } as const;
    this.running.delete(sequence);
    this.unacknowledged.set(sequence, whole);
    return whole;
  }

  private send(report: object): void {
    const { attemptId } = this;
    this.agent.send({ type: 'callReport', attemptId, results: [], updates: [], ...report });
  }
}

export class CallCluster extends SmallCluster {
  leader: RunningMaster;
  readonly host: FakeAgent;
  private readonly options: Parameters<SmallCluster['master']>[1];
  private readonly workers = new Map<string, FakeWorker>();

  constructor(options: Parameters<SmallCluster['master']>[1] = {}) {
    super();
    this.options = {
      history: new MemoryHistory((run) => this.world.clock.after(0, run)),
      ...options,
    };
    this.leader = this.master('m1', this.options);
    this.lead(this.leader);
    this.host = this.addHost('a1');
  }

  addHost(id: string): FakeAgent {
    const agent = this.agent(id, this.leader);
    agent.onCalls = (order) => this.workers.get(order.attemptId)?.receive(order);
    this.run(500);
    return agent;
  }

  /** Returns a worker that has declared its functions. By default it serves `echo`. */
  addWorker(
    declaration: Partial<WorkerDeclaration> = {},
    { agent = this.host, name = 'worker', run = echo } = {},
  ): FakeWorker {
    const taskId = this.submit({
      name,
      labels: { [WORKER_LABEL]: 'true' },
      keepsReport: true,
      requeue: false,
      unreachableSeconds: 30,
      resources: { cpus: 0.1, mem: 10 },
      constraints: [{ attribute: 'agentId', equals: agent.agentId }],
    });
    this.run(500);
    const whole = { concurrency: 16, functions: [{ name: 'echo' }], ...declaration };
    const worker = new FakeWorker(agent, this.attempt(taskId), whole);
    worker.run = run;
    this.workers.set(worker.attemptId, worker);
    agent.run(worker.attemptId);
    this.run(500);
    return worker;
  }

  /** Submits a call, by default of `echo`, and returns its id. */
  call(request: object = {}): string {
    const answer = this.ask('task.submit', { function: 'echo', ...request });
    if (answer.error !== undefined) throw new Error(JSON.stringify(answer.error));
    return answer.taskId as string;
  }

  /** The successor starts on the disk of the killed leader, and so has the archived calls. */
  changeLeader(afterMs = 500): void {
    this.run(afterMs);
    this.leader.kill();
    this.expireSessions(this.leader);
    this.leader = this.master(`${this.leader.id}x`, this.options);
    this.lead(this.leader);
    this.follow(this.leader);
    this.run(3000);
  }

  listCallStates(taskIds: readonly string[]): string[] {
    return taskIds.map((taskId) => this.get(taskId).state.slice('TASK_'.length));
  }
}
