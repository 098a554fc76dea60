/**
 * The program of a worker: the real protocol (actors/worker/), with functions that do what their
 * input says, and a socket to the agent. It stands for runtime/worker/.
 */
import type { Pipe, PipeHandlers, ProcessEnd } from '#actors/ports/processes.ts';
import { encodeFrame, WorkerFrameReader } from '#actors/shared/worker-frames.ts';
import {
  type AbortCause,
  type AgentConnection,
  type CallEnding,
  CallWorker,
} from '#actors/worker/call-worker.ts';
import { unpack } from '#protocol/core/codec.ts';
import type { WorkerDeclaration } from '#protocol/tasks/calls/function-declaration.ts';
import type { FunctionDefinition } from '#protocol/tasks/calls/function-definition.ts';
import type { Assignment, WorkerOrder } from '#protocol/tasks/calls/worker-messages.ts';
import { SimulatedClock } from '../core/clock.ts';
import { Lifetime } from '../core/lifetime.ts';
import type { SeededRandom } from '../core/random.ts';
import type { ResidentProgram, VirtualProcess } from '../processes/processes.ts';
import type { CallInput } from '../records/call-records.ts';
import type { World } from '../world/world.ts';

/** The real watchdog blames a call after three checks. */
const WATCHDOG_MS = 750;

/** One start of a function. Checkers treat it as ground truth. */
export interface CallStart {
  readonly assignment: Assignment;
  readonly input: CallInput;
  readonly process: VirtualProcess;
  readonly startedMs: number;
  abortCause?: AbortCause;
  /** Unset while the function runs, and if the process has ended first. */
  ending?: CallEnding;
}

export interface VirtualWorkerOptions {
  readonly world: World;
  readonly random: SeededRandom;
  readonly process: VirtualProcess;
  readonly declaration: WorkerDeclaration;
  /** Its transitions are pure, so they count as no starts. */
  readonly workflow: FunctionDefinition;
  readonly exit: (end: ProcessEnd) => void;
  readonly onStart: (start: CallStart) => void;
}

export class VirtualWorker implements ResidentProgram {
  isReady = false;
  private readonly options: VirtualWorkerOptions;
  private readonly lifetime: Lifetime;
  private readonly clock: SimulatedClock;
  private readonly worker: CallWorker;
  private readonly journal = { started: 0, timedOut: [] as number[] };
  private readonly running = new Map<number, CallStart>();
  private readonly listensAtMs: number;
  private closeConnection: (() => void) | undefined;

  constructor(options: VirtualWorkerOptions) {
    const { world, random, process, declaration, exit } = options;
    this.options = options;
    this.lifetime = new Lifetime(process.sandbox);
    this.clock = new SimulatedClock(world.scheduler, this.lifetime);
    this.listensAtMs = world.nowMs + random.pick([1, 100, 400]);
    this.worker = new CallWorker(
      {
        clock: this.clock,
        recordStarted: (sequence) => {
          this.journal.started = sequence;
        },
        recordTimedOut: (sequence) => this.journal.timedOut.push(sequence),
        start: (assignment) => this.start(assignment),
        abort: (sequence, cause) => this.abort(this.running.get(sequence)!, cause),
        requestFlush: () => this.clock.after(0.1, () => this.worker.flush()),
        onAccepted: () => {
          this.isReady = true;
        },
        exit: (failure) => exit({ kind: 'exited', exitCode: failure === undefined ? 0 : 1 }),
      },
      { declaration: JSON.stringify(declaration), graceMs: process.spec.graceMs! },
    );
  }

  terminate(): void {
    this.clock.after(0.1, () => this.worker.stop());
  }

  readReport(): string {
    return JSON.stringify(this.journal);
  }

  onEnd({ kind }: ProcessEnd): void {
    // Nothing syncs the journal, so a power cut may lose its last writes, and usually loses all.
    const { random } = this.options;
    if (kind === 'vanished')
      this.journal.started = random.chance(0.7) ? 0 : random.integer(0, this.journal.started);
    this.lifetime.end();
    this.closeConnection?.();
  }

  connect(agent: Lifetime, handlers: PipeHandlers): Pipe | undefined {
    const { world, random } = this.options;
    if (world.nowMs < this.listensAtMs) return undefined;
    // A constant latency keeps the order of the bytes.
    const latencyUs = random.between(50, 2000);
    const deliver = (to: Lifetime, run: () => void) =>
      void world.scheduler.after(latencyUs, () => to.input(run));
    let isClosed = false;
    const close = () => {
      if (isClosed) return;
      isClosed = true;
      deliver(agent, () => handlers.closed());
      deliver(this.lifetime, () => {
        if (this.closeConnection === close) this.worker.setConnection(undefined);
      });
    };
    const connection: AgentConnection = {
      send: (report) => {
        if (!isClosed) deliver(agent, () => handlers.data(encodeFrame(report)));
      },
      isCongested: () => false,
    };
    this.closeConnection?.();
    this.closeConnection = close;
    agent.onDeath(close);
    deliver(this.lifetime, () => this.worker.setConnection(connection));
    const reader = new WorkerFrameReader();
    const read = (bytes: Uint8Array) => {
      if (this.closeConnection !== close) return;
      for (const payload of reader.push(bytes)!)
        this.worker.receive(unpack(payload) as WorkerOrder);
    };
    // No run has enough results for the agent to pause its reading.
    const nothing = () => undefined;
    return {
      waitingBytes: 0,
      write: (bytes) => {
        if (agent.mayCall() && !isClosed) deliver(this.lifetime, () => read(bytes));
      },
      end: close,
      destroy: close,
      pause: nothing,
      resume: nothing,
    };
  }

  private start(assignment: Assignment): void {
    const { world, process, workflow, onStart } = this.options;
    const { sequence, taskId, attempt } = assignment;
    if (assignment.function === workflow.name) {
      this.worker.end(sequence, computeTransition(workflow, assignment));
      return;
    }
    const input: CallInput = JSON.parse(assignment.input!);
    const start: CallStart = { assignment, input, process, startedMs: world.nowMs };
    this.running.set(sequence, start);
    const place = `${process.sandbox}/${sequence}`;
    world.trace.record(process.hostname, 'function starts', `${taskId} ${attempt} in ${place}`);
    onStart(start);
    world.events.emit(process.hostname, 'function started');
    if (input.blocks) this.clock.after(0, () => this.block(start));
    else if (input.ms !== undefined) this.clock.after(input.ms, () => this.finish(start));
  }

  private abort(start: CallStart, cause: AbortCause): void {
    start.abortCause = cause;
    if (start.input.ignoresSignal) return;
    const error = { name: 'AbortError', message: cause };
    this.clock.after(1, () => this.end(start, { outcome: 'failed', error }));
  }

  private block(start: CallStart): void {
    const { world, exit } = this.options;
    const { sequence, timeoutMs = Infinity, graceMs } = start.assignment;
    const { ms = Infinity } = start.input;
    const dueMs = Math.max(0, start.startedMs + timeoutMs + graceMs - world.nowMs) + WATCHDOG_MS;
    this.lifetime.pause();
    if (Math.min(ms, dueMs) === Infinity) return;
    world.scheduler.after(1000 * Math.min(ms, dueMs), () => {
      if (!this.lifetime.isAlive) return;
      if (ms <= dueMs) {
        this.finish(start);
        this.lifetime.resume();
        return;
      }
      start.abortCause ??= 'timedOut';
      this.journal.timedOut.push(sequence);
      exit({ kind: 'signalled', signal: 'SIGKILL' });
    });
  }

  private finish(start: CallStart): void {
    const { process, exit } = this.options;
    const { sequence, attempt } = start.assignment;
    const { label, failures = 0, isPermanent, crashes } = start.input;
    if (!this.running.has(sequence)) return;
    // No two starts have the same result or error.
    const message = `${label} in ${process.sandbox}/${sequence}`;
    if (attempt > failures)
      this.end(start, { outcome: 'finished', result: JSON.stringify(message) });
    else if (crashes) exit({ kind: 'exited', exitCode: 1 });
    else this.end(start, { outcome: 'failed', error: { name: 'Error', message }, isPermanent });
  }

  private end(start: CallStart, ending: CallEnding): void {
    const { sequence } = start.assignment;
    if (!this.running.delete(sequence)) return;
    start.ending = ending;
    this.worker.end(sequence, ending);
  }
}

function computeTransition(workflow: FunctionDefinition, { input }: Assignment): CallEnding {
  try {
    return { outcome: 'finished', result: JSON.stringify(workflow.run(JSON.parse(input!), null!)) };
  } catch (thrown) {
    const { name, message } = thrown as Error;
    return { outcome: 'failed', error: { name, message } };
  }
}
