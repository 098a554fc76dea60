/**
 * A user of the task API, with plain NATS requests and no session. It submits tasks that have
 * dependencies, fail, are retried, time out or are killed. It resubmits with the same idempotency
 * key when a reply is lost, and sometimes at random.
 */

import { type Outcome, RequestMultiplexer } from '#actors/client/request-multiplexer.ts';
import type { Actor, Ports } from '#actors/ports/actor.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import type { TaskRequestName } from '#protocol/tasks/task-api.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskEvent, TaskView } from '#protocol/tasks/task-views.ts';
import type { SeededRandom } from '../core/random.ts';
import { type TaskRecord, type TaskRecords, taskEnvironment } from '../records/task-records.ts';

export type RequestMix = Readonly<Record<'submit' | 'kill' | 'repeat' | 'get', number>>;
const DEFAULT_MIX: RequestMix = { submit: 6, kill: 1, repeat: 1, get: 1 };

export interface TaskClientOptions {
  readonly name: string;
  readonly cluster: string;
  readonly records: TaskRecords;
  readonly random: SeededRandom;
  readonly thinkMs: readonly [number, number];
  readonly tasksMax: number;
  /** Relative frequency of each request. */
  readonly mix?: RequestMix;
  /** The number of tasks that each submission consists of. Default: 1. */
  readonly burstSize?: number;
  /** Returns true to skip the next request. */
  readonly shouldSkip?: () => boolean;
  /** Transforms each submission before it is sent. */
  readonly vary?: (random: SeededRandom, request: SubmitInput) => SubmitInput;
  readonly run: number;
}

const REPLY_TIMEOUT_MS = 3000;
/** Error codes after which the request is retried. */
const retryableCodes: ReadonlySet<string> = new Set([
  'TIMEOUT',
  'UNAVAILABLE',
  'NOT_LEADER',
  'TOO_MANY_REQUESTS',
  'CONNECTION_LOST',
  'INTERNAL',
]);

export class TaskClient implements Actor {
  private readonly ports: Ports;
  private readonly options: TaskClientOptions;
  private readonly subjects: Subjects;
  private requests: RequestMultiplexer | undefined;
  private issuing = true;
  private counter = 0;
  private readonly ownTasks: TaskRecord[] = [];
  private readonly inFlight = new Set<TaskRecord>();

  constructor(ports: Ports, options: TaskClientOptions) {
    this.ports = ports;
    this.options = options;
    this.subjects = createSubjects(options.cluster);
    const prefix = `${options.name}.`;
    for (const record of options.records.byKey.values())
      if (record.key.startsWith(prefix)) this.ownTasks.push(record);
  }

  start(): void {
    this.requests = new RequestMultiplexer(this.ports);
    this.ports.transport.subscribe(this.subjects.taskEvents('*'), (delivery) => {
      const event = decode(delivery.payload).value as unknown as TaskEvent;
      if (isFinal(event.state))
        this.options.records.finalEvents.push({
          taskId: event.taskId,
          state: event.state,
          atMs: event.atMs,
        });
    });
    for (const record of this.ownTasks) if (record.taskId === undefined) this.submit(record);
    this.next();
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.requests?.close();
    done();
  }

  stopIssuing(): void {
    this.issuing = false;
  }

  /** Polls every task that this client has not seen in a final state. */
  probe(): void {
    for (const record of this.ownTasks) {
      if (record.state !== undefined && isFinal(record.state)) continue;
      if (record.refused !== undefined || this.inFlight.has(record)) continue;
      if (record.taskId === undefined) this.submit(record);
      else this.get(record);
    }
  }

  private next(): void {
    const { thinkMs, random } = this.options;
    this.ports.clock.after(random.between(...thinkMs), () => {
      if (this.issuing && this.options.shouldSkip?.() !== true) this.issue();
      this.next();
    });
  }

  private issue(): void {
    const { random, tasksMax, mix = DEFAULT_MIX, burstSize = 1 } = this.options;
    const acknowledged = this.ownTasks.filter((record) => record.taskId !== undefined);
    const action = random.weighted({
      ...mix,
      submit: this.ownTasks.length < tasksMax ? mix.submit : 0,
    });
    if (action === 'submit') for (let count = 0; count < burstSize; count++) this.submitNew();
    if (acknowledged.length === 0) return;
    const record = random.pick(acknowledged);
    if (action === 'kill') this.kill(record);
    if (action === 'repeat') this.submit(record);
    if (action === 'get') this.get(record);
  }

  private submitNew(): void {
    const { random, name, run, records } = this.options;
    const key = `${name}.${run}.${this.counter++}`;
    const exitCode = random.chance(0.75) ? 0 : random.integer(1, 5);
    const seconds = random.pick([0.05, 0.3, 1, 2.5]);
    const cpus = random.pick([0.5, 1, 2, 3]);
    const mem = random.pick([64, 512, 2048]);
    const known = this.ownTasks.flatMap((record) => record.taskId ?? []);
    const dependsOn = random.chance(0.3) && known.length > 0 ? [random.pick(known)] : [];
    const trap = random.chance(0.1) ? "trap '' TERM; " : '';
    const plain: SubmitInput = {
      name: key,
      command: `${trap}sleep ${seconds}; exit ${exitCode}`,
      env: {
        [taskEnvironment.key]: key,
        [taskEnvironment.cpus]: String(cpus),
        [taskEnvironment.mem]: String(mem),
      },
      resources: { cpus, mem, ports: random.pick([0, 0, 1, 3]) },
      dependsOn,
      queue: random.fork(key).pick(['default', 'team/a', 'team/b', 'batch']),
      idempotencyKey: key,
      requeue: random.fork(`${key} requeue`).chance(0.5),
      killGraceSeconds: 0.3,
      retry: { attempts: random.pick([1, 1, 2, 3]), delaySeconds: 0.2 },
      ...(random.chance(0.1) && { timeoutSeconds: 0.5 }),
    };
    const { vary } = this.options;
    const record: TaskRecord = {
      key,
      request: vary === undefined ? plain : vary(random.fork(`${key} varied`), plain),
      exitCode,
      taskId: undefined,
      refused: undefined,
      isKillRequested: false,
      killed: false,
      state: undefined,
      reason: undefined,
      taskExitCode: undefined,
      attempts: 0,
      submissions: 0,
    };
    records.byKey.set(key, record);
    this.ownTasks.push(record);
    this.submit(record);
  }

  private submit(record: TaskRecord): void {
    if (record.refused !== undefined) return;
    record.submissions++;
    this.request(record, 'submit', record.request, (value) => {
      const taskId = value.taskId as string;
      if (record.taskId !== undefined && record.taskId !== taskId)
        this.options.records.contradictions.push(
          `${record.key} was acknowledged as ${record.taskId} and as ${taskId}`,
        );
      record.taskId = taskId;
    });
  }

  private kill(record: TaskRecord): void {
    record.isKillRequested = true;
    this.request(record, 'kill', { taskId: record.taskId }, () => {
      record.killed = true;
    });
  }

  private get(record: TaskRecord): void {
    this.request(record, 'get', { taskId: record.taskId }, (value) => {
      const view = value as unknown as TaskView;
      if (record.state !== undefined && isFinal(record.state) && record.state !== view.state)
        this.options.records.contradictions.push(
          `${record.key} was reported as ${record.state}, then as ${view.state}`,
        );
      record.state = view.state;
      record.reason = view.reason;
      record.taskExitCode = view.exitCode;
      record.attempts = view.attempts;
    });
  }

  private request(
    record: TaskRecord,
    name: TaskRequestName,
    request: object,
    done: (value: Record<string, unknown>) => void,
  ): void {
    this.inFlight.add(record);
    this.requests?.request(
      this.subjects.task(name),
      encode(request, this.options.random.chance(0.5) ? 'json' : 'msgpack'),
      REPLY_TIMEOUT_MS,
      (outcome) => {
        this.inFlight.delete(record);
        this.receive(record, name, request, outcome, done);
      },
    );
  }

  private receive(
    record: TaskRecord,
    name: TaskRequestName,
    request: object,
    outcome: Outcome,
    done: (value: Record<string, unknown>) => void,
  ): void {
    if (outcome.kind === 'reply') {
      done(outcome.value);
      return;
    }
    const code = outcome.kind === 'error' ? outcome.error.code : 'TIMEOUT';
    if (retryableCodes.has(code)) {
      this.ports.clock.after(this.options.random.between(100, 600), () =>
        this.request(record, name, request, done),
      );
      return;
    }
    if (name === 'submit') record.refused = code;
    if (name === 'get' && record.taskId !== undefined)
      this.options.records.contradictions.push(
        `${record.key} was acknowledged as ${record.taskId}, but get then failed with ${code}`,
      );
  }
}
