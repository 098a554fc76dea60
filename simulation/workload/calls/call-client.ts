/**
 * A user of functions, with plain NATS requests. It repeats a submission that has a key until that
 * is answered, and sometimes again much later. One without a key is sent once.
 */
import { RequestMultiplexer } from '#actors/client/request-multiplexer.ts';
import { followLeadingMaster } from '#actors/client/server-selector.ts';
import type { Actor, Ports } from '#actors/ports/actor.ts';
import { encode } from '#protocol/core/codec.ts';
import type { WaitReply } from '#protocol/tasks/task-completion.ts';
import type { CallChecker } from '../../checkers/calls/call-checker.ts';
import type { SeededRandom } from '../../core/random.ts';
import { CLUSTER } from '../../nodes/node.ts';
import type {
  CallInput,
  CallRecords,
  RunInput,
  SubmittedCall,
} from '../../records/call-records.ts';
import { taskEnvironment } from '../../records/task-records.ts';
import type { World } from '../../world/world.ts';
import { transientCodes } from '../task-users/task-client.ts';
import { type CallDrawer, getAttempts } from './submissions.ts';
import { order } from './workflow.ts';

const REPLY_TIMEOUT_MS = 3000;
/** Shortly before the first workers declare their functions. */
const BEGIN_MS = 3800;
const CALLS_MAX = 50;
/** More would only repeat themselves during an outage. */
const OPEN_REQUESTS_MAX = 6;
const RECENT_TASKS = 12;
/** The share of the seeds in which calls wait for a throttle throughout. */
const HELD_KEY_CHANCE = 0.5;
/** The label of the call that holds the key, and never ends by itself. */
export const HOLDER = 'holder';
const ACTIONS = {
  keyless: 4,
  keyed: 3,
  commonKey: 2,
  ownKeys: 1,
  command: 1,
  repeat: 2,
  wait: 2,
  kill: 1.5,
  requeue: 0.4,
  run: 1.5,
  event: 2.5,
};
/** Until a worker has declared the function. */
const SUBMISSION_REFUSALS = ['NO_FUNCTION'];
/** The call may have ended or wait already, or may forbid a requeue. */
const COMMAND_REFUSALS = ['TASK_ENDED', 'BAD_REQUEST'];

export interface CallClientOptions {
  readonly world: World;
  readonly name: string;
  readonly random: SeededRandom;
  readonly drawer: CallDrawer;
  readonly records: CallRecords;
  readonly checker: CallChecker;
}

interface Request {
  readonly endpoint: string;
  readonly body: object;
  readonly isSentOnce?: boolean;
  readonly refusals?: readonly string[];
  readonly onRefused?: () => void;
  // biome-ignore lint/suspicious/noExplicitAny: each sender knows its reply.
  readonly onReply?: (reply: any, sentMs: number) => void;
}

export class CallClient implements Actor {
  /** The number of requests without a final answer. */
  openRequests = 0;
  isIssuing = true;
  /** The calls whose end this user has been told. */
  readonly seenEnds = new Set<string>();
  private readonly ports: Ports;
  private readonly options: CallClientOptions;
  private readonly keyed: Request[] = [];
  private readonly callIds: string[] = [];
  /** Calls and commands. */
  private readonly taskIds: string[] = [];
  private readonly runIds: string[] = [];
  private requests: RequestMultiplexer | undefined;
  private keyCount = 0;

  constructor(ports: Ports, options: CallClientOptions) {
    this.ports = ports;
    this.options = options;
  }

  start(): void {
    this.requests = new RequestMultiplexer(this.ports);
    followLeadingMaster(this.ports);
    this.ports.clock.after(BEGIN_MS, () => this.next(this.options.random.pick([300, 600, 1000])));
    if (this.options.world.random.fork('throttle holder').chance(HELD_KEY_CHANCE))
      this.ports.clock.after(BEGIN_MS, () => this.holdKey());
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.requests?.close();
    done();
  }

  command(action: 'kill' | 'requeue' | 'release', taskId: string): void {
    const { killed, requeued } = this.options.records;
    if (action !== 'release') (action === 'kill' ? killed : requeued).add(taskId);
    const endpoint = `task.${action}`;
    this.send({ endpoint, body: { taskId }, isSentOnce: true, refusals: COMMAND_REFUSALS });
  }

  retryRun(taskId: string): void {
    const body = { taskId };
    this.send({ endpoint: 'workflow.retry', body, isSentOnce: true, refusals: COMMAND_REFUSALS });
  }

  wait(taskIds: readonly string[]): void {
    const onReply = ({ tasks }: WaitReply, sentMs: number) => {
      for (const task of tasks) {
        this.options.checker.onSummary(task, sentMs);
        if (task.endedAtMs !== undefined) this.seenEnds.add(task.taskId);
      }
    };
    const body = { taskIds, timeoutSeconds: 2 };
    this.send({ endpoint: 'task.wait', body, isSentOnce: true, onReply });
  }

  private next(slowestMs: number): void {
    const { random } = this.options;
    // Some requests follow at once, so that they share a commit.
    this.ports.clock.after(random.chance(0.3) ? 0 : random.between(0, slowestMs), () => {
      if (!this.isIssuing) return;
      if (this.openRequests < OPEN_REQUESTS_MAX) this.issue();
      this.next(slowestMs);
    });
  }

  private issue(): void {
    const { random, records } = this.options;
    const action = random.weighted(ACTIONS)!;
    const recent = this.callIds.slice(-RECENT_TASKS);
    switch (action) {
      case 'repeat':
        if (this.keyed.length > 0) this.send(random.pick(this.keyed));
        return;
      case 'wait':
        if (recent.length > 0) this.wait([random.pick(recent), random.pick(this.callIds)]);
        return;
      case 'kill':
      case 'requeue':
        if (recent.length > 0) this.command(action, random.pick(recent));
        return;
      case 'command':
        this.submitCommand(recent[random.below(RECENT_TASKS)]);
        return;
      case 'run':
        if (records.submitted.size < CALLS_MAX) this.startRun();
        return;
      case 'event':
        if (this.runIds.length > 0) this.disturbRun(random.pick(this.runIds.slice(-2)));
        return;
      default:
        if (records.submitted.size < CALLS_MAX) this.submit(action);
    }
  }

  private submit(form: 'keyless' | 'keyed' | 'commonKey' | 'ownKeys'): void {
    const { random, drawer, records } = this.options;
    const dependency = this.taskIds.at(-random.integer(1, 4));
    const call = drawer.drawRequest(this.ports.clock.wallMs(), dependency);
    const isSingle = form === 'keyless' || form === 'keyed';
    const calls = Array.from({ length: isSingle ? 1 : random.integer(1, 6) }, () => ({
      input: drawer.drawInput(),
      ...((form === 'keyed' || form === 'ownKeys') && { idempotencyKey: this.createKey() }),
    }));
    const submitted = calls.map(({ input: { label } }) => ({ label, attempts: getAttempts(call) }));
    for (const one of submitted) records.submitted.set(one.label, one);
    const request: Request = {
      endpoint: isSingle ? 'task.submit' : 'task.submitCalls',
      body: isSingle
        ? { ...call, ...calls[0] }
        : { call, calls, ...(form === 'commonKey' && { idempotencyKey: this.createKey() }) },
      isSentOnce: form === 'keyless',
      refusals: SUBMISSION_REFUSALS,
      onReply: (reply) => {
        for (const [index, { taskId }] of (reply.calls ?? [reply]).entries())
          this.acknowledge(submitted[index]!, taskId);
      },
    };
    if (form !== 'keyless') this.keyed.push(request);
    this.send(request);
  }

  /** No call that is drawn outlasts a failover while another waits for its permit. */
  private holdKey(): void {
    const { records, world } = this.options;
    const throttle = { key: 'held', atOnce: 1 };
    const requeue = world.random.fork('requeue of the holder').chance(0.4) ? false : undefined;
    const call = { function: 'plain', killGraceSeconds: 0.5, throttle, requeue };
    const inputs: CallInput[] = [
      { label: HOLDER, group: '' },
      { label: 'waiter', group: '', ms: 0 },
    ];
    for (const { label } of inputs) records.submitted.set(label, { label, attempts: 1 });
    const calls = inputs.map((input) => ({ input }));
    const body = { call, calls, idempotencyKey: this.createKey() };
    const submit = (): void =>
      this.send({
        endpoint: 'task.submitCalls',
        body,
        refusals: SUBMISSION_REFUSALS,
        onRefused: () => this.isIssuing && this.ports.clock.after(200, submit),
      });
    submit();
  }

  private acknowledge(submitted: SubmittedCall, taskId: string): void {
    this.options.checker.onAcknowledged(submitted, taskId);
    if (submitted.taskId !== undefined) return;
    submitted.taskId = taskId;
    this.callIds.push(taskId);
    this.taskIds.push(taskId);
  }

  private startRun(): void {
    const { drawer, records } = this.options;
    const [step, compensation] = [drawer.drawInput(), drawer.drawInput()];
    const id = this.createKey();
    const run = { label: id, attempts: 1 };
    for (const { label } of [step, compensation]) records.submitted.set(label, { ...run, label });
    records.submitted.set(id, run);
    records.counterparts.set(step.label, compensation.label).set(compensation.label, step.label);
    const input: RunInput = { label: id, group: '', ms: 0, step, compensation };
    const request: Request = {
      endpoint: 'workflow.start',
      body: { workflow: order.name, id, input },
      refusals: SUBMISSION_REFUSALS,
      onReply: ({ taskId }) => {
        this.options.checker.onAcknowledged(run, taskId);
        if (!this.runIds.includes(taskId)) this.runIds.push(taskId);
      },
    };
    this.keyed.push(request);
    this.send(request);
  }

  private disturbRun(taskId: string): void {
    const { random, records } = this.options;
    const type = random.weighted({ COUNT: 7, CANCEL: 2, kill: 1 })!;
    if (type === 'kill') {
      this.command(type, taskId);
      return;
    }
    const key = this.createKey();
    const outcomes = new Set<string>();
    if (type === 'COUNT') records.events.set(key, { taskId, outcomes });
    const request: Request = {
      endpoint: 'workflow.send',
      body: { taskId, event: { type, key }, idempotencyKey: key, timeoutSeconds: 1 },
      onReply: ({ outcome }) => outcomes.add(outcome),
    };
    this.keyed.push(request);
    this.send(request);
  }

  private submitCommand(dependency: string | undefined): void {
    const idempotencyKey = this.createKey();
    const body = {
      name: 'command',
      command: 'sleep 0.3',
      env: { [taskEnvironment.key]: idempotencyKey },
      resources: { cpus: 0.1, mem: 32 },
      dependsOn: dependency === undefined ? [] : [dependency],
      idempotencyKey,
    };
    const onReply = ({ taskId }: { taskId: string }) => {
      this.options.records.commands.set(taskId, dependency);
      this.taskIds.push(taskId);
    };
    this.send({ endpoint: 'task.submit', body, onReply });
  }

  private createKey(): string {
    return `${this.options.name}.${this.keyCount++}`;
  }

  private send(request: Request): void {
    const { world, random } = this.options;
    const { endpoint, body, isSentOnce, refusals, onRefused, onReply } = request;
    const sentMs = world.nowMs;
    const payload = encode(body, 'json');
    this.openRequests++;
    this.requests!.request(`${CLUSTER}.${endpoint}`, payload, REPLY_TIMEOUT_MS, (outcome) => {
      const error = outcome.kind === 'error' ? outcome.error : undefined;
      const isTransient = outcome.kind !== 'reply' && transientCodes.has(error?.code ?? 'TIMEOUT');
      if (isTransient && !isSentOnce) {
        this.ports.clock.after(random.between(200, 1500), () => {
          this.openRequests--;
          this.send(request);
        });
        return;
      }
      this.openRequests--;
      if (outcome.kind === 'reply') onReply?.(outcome.value, sentMs);
      else if (!isTransient && refusals?.includes(error!.code)) onRefused?.();
      else if (!isTransient)
        world.violations.report(
          'task-reply-true',
          `${endpoint} ${JSON.stringify(body)} gets ${error!.code}: ${error!.message}`,
        );
    });
  }
}
