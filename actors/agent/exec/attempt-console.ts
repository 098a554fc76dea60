/**
 * The console of an attempt's own command. Its terminal output is in a file, so each reader goes at
 * its own pace and blocks no other.
 */
import type { TerminalSize } from '#protocol/agents/attachment.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { Clock, Timer } from '../../ports/actor.ts';
import { NULL_PIPE } from '../../ports/exec.ts';
import type { Pipe, Processes } from '../../ports/processes.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import { Console, type ConsoleEnd, type Reader } from './console.ts';
import type { OutputStreamer } from './output-streamer.ts';

/** Short, because an interactive user is waiting for the echo. */
const POLL_MS = 15;
const CHUNKS_PER_POLL = 4;
/** The first reader gets this much earlier output: the prompt, or all output of a short command. */
const BACKLOG_BYTES = 4096;

export interface AttemptConsoleDeps {
  readonly clock: Clock;
  readonly processes: Pick<Processes, 'openInput'>;
  readonly attempts: AttemptManager;
  readonly output: Pick<OutputStreamer, 'read' | 'getSize'>;
}

export class AttemptConsole extends Console {
  readonly streams: Console['streams'];
  private readonly deps: AttemptConsoleDeps;
  private readonly attemptId: AttemptId;
  private readonly offsets = new Map<Reader, number>();
  private backlogBytes = BACKLOG_BYTES;
  private keyboard: Pipe | undefined;
  private timer: Timer | undefined;

  constructor(deps: AttemptConsoleDeps, attemptId: AttemptId, hasTerminal: boolean) {
    super();
    this.deps = deps;
    this.attemptId = attemptId;
    this.streams = hasTerminal ? 'terminal' : 'none';
  }

  get input(): Console['input'] {
    if (this.deps.attempts.running(this.attemptId) === undefined) return NULL_PIPE;
    const drained = () => this.writer?.drained();
    const nothing = () => undefined;
    const handlers = { data: nothing, ended: nothing, drained, closed: drained };
    this.keyboard ??= this.deps.processes.openInput(this.attemptId, handlers);
    // The pipe cannot be opened if the command has no input. What the client writes is then
    // dropped.
    return this.keyboard ?? NULL_PIPE;
  }

  addReader(reader: Reader): void {
    this.offsets.set(reader, Math.max(0, this.size() - this.backlogBytes));
    this.backlogBytes = 0;
    this.flow();
  }

  removeReader(reader: Reader): void {
    this.offsets.delete(reader);
  }

  flow(): void {
    this.timer?.cancel();
    if (this.offsets.size === 0) return;
    const size = this.size();
    for (const reader of this.offsets.keys())
      if (this.catchUp(reader, size) && this.end !== undefined) {
        this.offsets.delete(reader);
        reader.ended();
      }
    // While all readers are full we stop polling. A reader that has room again calls `flow`.
    if ([...this.offsets.keys()].some((reader) => !reader.isFull()))
      this.timer = this.deps.clock.after(POLL_MS, () => this.flow());
  }

  resize(size: TerminalSize): void {
    const { attempts } = this.deps;
    const attempt = attempts.running(this.attemptId);
    if (attempt !== undefined) attempts.runner.resize(attempt, size);
  }

  /** An attempt that has not started cannot handle a signal, so any signal kills it. */
  signal(signal: TaskSignal): void {
    const { attempts } = this.deps;
    const attempt = attempts.running(this.attemptId);
    if (attempt !== undefined) attempts.runner.forwardSignal(attempt, signal);
    else if (attempts.isLive(this.attemptId)) attempts.kill(this.attemptId, 0);
  }

  override finish(end: ConsoleEnd): void {
    this.keyboard?.destroy();
    super.finish(end);
  }

  /** Returns 0 while the output file does not exist, as before the command has started. */
  private size(): number {
    return this.deps.output.getSize(this.attemptId, 'stdout') ?? 0;
  }

  /** Returns whether the reader has received all available output. */
  private catchUp(reader: Reader, size: number): boolean {
    for (let count = 0; count < CHUNKS_PER_POLL && !reader.isFull(); count++) {
      const from = this.offsets.get(reader)!;
      if (from >= size) return true;
      const { data, offset } = this.deps.output.read(
        this.attemptId,
        'stdout',
        from,
        limits.outputChunkBytes,
      );
      if (data.length === 0) return true;
      this.offsets.set(reader, offset + data.length);
      reader.output('stdout', data);
    }
    return false;
  }
}
