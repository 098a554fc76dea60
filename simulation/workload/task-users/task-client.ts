/**
 * A user of the task API, with plain NATS requests. It records each call, and repeats it when the
 * reply is lost. It also repeats submissions at random, with the same idempotency key.
 */

import { RequestMultiplexer } from '#actors/client/request-multiplexer.ts';
import { followLeadingMaster } from '#actors/client/server-selector.ts';
import { deriveTaskId } from '#actors/framework/tasks/model/identity.ts';
import type { Actor, Ports } from '#actors/ports/actor.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import type { TaskEvent } from '#protocol/tasks/task-views.ts';
import type { SeededRandom } from '../../core/random.ts';
import { CLUSTER } from '../../nodes/node.ts';
import {
  type Call,
  type CallBody,
  type ReplyListener,
  type TaskRecord,
  type TaskRecords,
  taskEnvironment,
} from '../../records/task-records.ts';
import { type Action, commands, type RequestMix } from './commands.ts';
import {
  addFeatures,
  type DrawContext,
  drawPlainRequest,
  type FeatureMix,
  hasLargeVariables,
  pickRecent,
} from './submissions.ts';

export interface TaskClientOptions {
  readonly name: string;
  readonly records: TaskRecords;
  readonly listener?: ReplyListener;
  readonly random: SeededRandom;
  /** The virtual time, without the error of the client's clock. */
  readonly nowMs: () => number;
  readonly thinkMs: readonly [number, number];
  readonly tasksMax: number;
  readonly mix: RequestMix;
  /** Without it, all submissions are plain. */
  readonly features?: FeatureMix;
  /** The number of tasks that each submission consists of. Default: 1. */
  readonly burstSize?: number;
  /** Returns true to skip the next request. */
  readonly shouldSkip?: () => boolean;
  /** Transforms each submission before it is sent. */
  readonly vary?: (random: SeededRandom, request: SubmitInput) => SubmitInput;
  readonly run: number;
}

interface CallHandlers {
  readonly onReply?: (reply: Record<string, unknown>) => void;
  readonly onRefusal?: (code: string) => void;
}

const REPLY_TIMEOUT_MS = 3000;
/** A leader reports NO_HISTORY until it has copied what it lacks from another master. */
export const transientCodes: ReadonlySet<string> = new Set([
  'TIMEOUT',
  'UNAVAILABLE',
  'NOT_LEADER',
  'TOO_MANY_REQUESTS',
  'CONNECTION_LOST',
  'INTERNAL',
  'NO_HISTORY',
]);
const SESSION_TIMEOUT_MS = 4000;
const BULK_ACTIONS: readonly Action[] = ['kill', 'hold', 'release', 'change'];

export class TaskClient implements Actor {
  /** The number of calls that have no final answer yet. */
  openCalls = 0;
  private readonly ports: Ports;
  private readonly options: TaskClientOptions;
  private requests: RequestMultiplexer | undefined;
  private issuing = true;
  private counter = 0;
  private session: string | undefined;
  private readonly ownTasks: TaskRecord[];

  constructor(ports: Ports, options: TaskClientOptions) {
    this.ports = ports;
    this.options = options;
    this.ownTasks = [...options.records.byKey.values()].filter(({ key }) =>
      key.startsWith(`${options.name}.`),
    );
  }

  start(): void {
    const { listener, random } = this.options;
    this.requests = new RequestMultiplexer(this.ports);
    followLeadingMaster(this.ports);
    if (listener !== undefined && random.chance(0.5))
      this.ports.transport.subscribe(createSubjects(CLUSTER).taskEvents('*'), ({ payload }) =>
        listener.onEvent(decode(payload).value as unknown as TaskEvent),
      );
    for (const record of this.ownTasks)
      if ((record.taskId ?? record.refused) === undefined) this.submit(record);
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

  /** Reads every task that this client has not seen in a final state. */
  probe(): void {
    if (this.openCalls > 0) return;
    for (const record of this.ownTasks) {
      const { taskId, state } = record;
      if (taskId === undefined || (state !== undefined && isFinal(state))) continue;
      const onReply = (view: Record<string, unknown>) => {
        record.state = view.state as TaskState;
      };
      this.call('task.get', { taskId }, { onReply });
    }
  }

  /** Sends a request until it is answered or refused. After `stopIssuing`, repeats only submissions. */
  call(endpoint: string, body: CallBody, handlers: CallHandlers = {}): void {
    const call = { endpoint, body, sentMs: this.options.nowMs() };
    this.options.records.addCall(call);
    this.openCalls++;
    this.send(call, handlers);
  }

  private next(): void {
    const { thinkMs, random } = this.options;
    // Some requests follow at once, so that they share a commit or wait for the previous one.
    const delayMs = random.chance(0.2) ? 0 : random.between(...thinkMs);
    this.ports.clock.after(delayMs, () => {
      if (!this.issuing) return;
      if (this.options.shouldSkip?.() !== true) this.issue();
      this.next();
    });
  }

  private issue(): void {
    const { random, tasksMax, mix, burstSize = 1 } = this.options;
    const known = this.ownTasks.filter((record) => record.taskId !== undefined);
    const context = { random, known, wallMs: this.ports.clock.wallMs(), session: this.session };
    const action = random.weighted(mix as Record<Action, number>)!;
    if (action === 'submit')
      for (let count = 0; count < burstSize && this.ownTasks.length < tasksMax; count++)
        this.submitNew(context);
    else if (known.length === 0) return;
    else if (action === 'repeat') this.submit(random.pick(known));
    else if (action === 'openSession') this.openSession();
    else if (action === 'schedule') this.addSchedule();
    else if (action === 'drain') this.toggleDrain();
    else this.command(action, context);
  }

  private createKey(): string {
    return `${this.options.name}.${this.options.run}.${this.counter++}`;
  }

  private submitNew(context: DrawContext, dependency?: string): void {
    const { random, records, vary, features = new Map() } = this.options;
    const key = this.createKey();
    const plain = {
      ...drawPlainRequest(context, key),
      ...(dependency && { dependsOn: [dependency] }),
    };
    const request = addFeatures(context, features, plain);
    const record = { key, request: vary?.(random, request) ?? request };
    records.byKey.set(key, record);
    records.hasLargeRequest ||= hasLargeVariables(record.request);
    this.ownTasks.push(record);
    this.submit(record);
    // A key determines the id, so a user can name a dependency without waiting for its reply.
    if (features.size > 0 && random.chance(0.1))
      this.submitNew(context, deriveTaskId(key, LOCAL_USER));
  }

  private submit(record: TaskRecord): void {
    this.call('task.submit', record.request, {
      onReply: ({ taskId }) => {
        record.taskId = taskId as string;
      },
      onRefusal: (code) => {
        record.refused = code;
      },
    });
  }

  private command(action: keyof typeof commands, context: DrawContext): void {
    const { random, records, nowMs, burstSize = 1 } = this.options;
    const record =
      burstSize > 1 ? random.pick(context.known.slice(-burstSize)) : pickRecent(context);
    const isElement = record.request.array !== undefined && random.chance(0.4);
    const taskId = isElement ? `${record.taskId}_${random.integer(1, 3)}` : record.taskId!;
    const body: CallBody = commands[action]({ ...context, record, taskId, key: this.createKey() });
    const endpoint = `task.${action}`;
    if (BULK_ACTIONS.includes(action) && !isElement && !body.elements && random.chance(0.2)) {
      // A bulk action may skip the task, so the checkers see a call that is never acknowledged.
      records.addCall({ endpoint, body, sentMs: nowMs() });
      const { taskId: idPrefix, ...settings } = body;
      this.call('task.bulk', { do: action, idPrefix, ...settings });
    } else this.call(endpoint, body);
  }

  private openSession(): void {
    const { records, nowMs } = this.options;
    const sentMs = nowMs();
    const onReply = ({ sessionId, timeoutMs }: Record<string, unknown>) => {
      this.session = sessionId as string;
      // The coords' clocks drift.
      records.sessionEndsMs.set(this.session, sentMs + 0.99 * (timeoutMs as number));
    };
    this.call('session.open', { timeoutMs: SESSION_TIMEOUT_MS }, { onReply });
  }

  private addSchedule(): void {
    const { name, records, random } = this.options;
    if (records.schedules.has(name)) return;
    records.schedules.add(name);
    const resources = { cpus: 0.25, mem: 32 };
    const task = { name, command: 'sleep 0.5', env: { [taskEnvironment.key]: name }, resources };
    this.call('cron.add', { schedule: '*/2 * * * * *', overlap: random.chance(0.5), task });
  }

  private toggleDrain(): void {
    const { random } = this.options;
    const onReply = (reply: Record<string, unknown>) => {
      const agents = reply.agents as AgentEntry[];
      if (agents.length === 0) return;
      const { agentId, drain } = agents.find((agent) => agent.drain) ?? random.pick(agents);
      if (drain !== undefined) this.call('cluster.undrain', { agentId });
      else this.call('cluster.drain', { agentId, withinSeconds: random.pick([0, 1]) });
    };
    this.call('cluster.agents', {}, { onReply });
  }

  private send(call: Call, handlers: CallHandlers): void {
    const { random, listener, nowMs } = this.options;
    const payload = encode(call.body, random.chance(0.5) ? 'json' : 'msgpack');
    this.requests?.request(`${CLUSTER}.${call.endpoint}`, payload, REPLY_TIMEOUT_MS, (outcome) => {
      if (outcome.kind === 'reply') {
        this.openCalls--;
        call.acknowledgedMs = nowMs();
        listener?.onReply(call, outcome.value);
        handlers.onReply?.(outcome.value);
      } else if (outcome.kind === 'error' && !transientCodes.has(outcome.error.code)) {
        this.openCalls--;
        listener?.onRefusal(call, outcome.error.code);
        handlers.onRefusal?.(outcome.error.code);
      } else if (this.issuing || call.endpoint === 'task.submit')
        this.ports.clock.after(random.between(200, 1500), () => this.send(call, handlers));
      else this.openCalls--;
    });
  }
}
