/**
 * Forwards one input source to the stdin of a task's current attempt. Input is buffered up to a
 * limit, so that it can be replayed if the task is retried or its agent restarts.
 */

import { ByteChannel } from '#actors/shared/byte-channel.ts';
import { INPUT_CHANNEL, type InputState, type TerminalSize } from '#protocol/agents/attachment.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import type { InputSource } from '../../core/context.ts';
import { type Attachment, attach } from './attachment.ts';
import { ReplayedInput } from './replayed-input.ts';

/** The limit of the replay buffer. */
const REPLAY_BYTES_MAX = 16 * 1024 * 1024;
const RETRY_MIN_MS = 20;
const RETRY_MAX_MS = 500;
/**
 * How long the terminal stays shrunk to force a redraw. A program that checks the size only
 * afterwards sees no change.
 */
const REDRAW_RESIZE_MS = 1000;

export interface TaskInputOptions {
  readonly connection: Connection;
  readonly taskId: string;
  readonly rank?: number | undefined;
  readonly source: InputSource;
  /**
   * The task may already have input from other clients. This input is appended, and is not buffered
   * for replay.
   */
  readonly joins: boolean;
  /** The terminal size, if the task runs in a terminal. */
  readonly size?: TerminalSize | undefined;
  /** Make a full-screen program redraw, because it last drew for another terminal. */
  readonly redraws?: boolean;
  /** Called when the input can no longer be delivered completely. */
  onBroken(reason: string): void;
  /** Called when this client is not allowed to write to the task. */
  onDenied(error: MesozooError): void;
}

export class TaskInput {
  private readonly options: TaskInputOptions;
  private attachment: Attachment | undefined;
  private readonly input: ReplayedInput;
  /** The last attachment that has carried input. */
  private opened: Attachment | undefined;
  private isAttaching = false;
  private isClosed = false;
  private size: TerminalSize | undefined;
  private restoreTimer: { cancel(): void } | undefined;
  private wake: (() => void) | undefined;

  constructor(options: TaskInputOptions) {
    this.options = options;
    this.size = options.size;
    this.input = new ReplayedInput(options.source, options.joins ? 0 : REPLAY_BYTES_MAX);
  }

  /** Call on each state change of the task. */
  changed({ state, attempt }: TaskView): void {
    const current = (attempt?.ranks?.[this.options.rank ?? 0] ?? attempt)?.attemptId;
    if (state === 'TASK_BLOCKED' || state === 'TASK_QUEUED' || current === undefined) return;
    this.wake?.();
    if (this.attachment?.attemptId !== current) void this.attach();
  }

  /** Sends SIGINT to the task. Returns false if no attempt is attached. */
  interrupt(): boolean {
    this.attachment?.interrupt();
    return this.attachment !== undefined;
  }

  resize(size: TerminalSize): void {
    this.size = size;
    this.attachment?.resize(size);
  }

  close(): void {
    this.isClosed = true;
    this.restoreTimer?.cancel();
    this.wake?.();
    this.attachment?.close();
    this.options.source.stop();
  }

  private async attach(): Promise<void> {
    if (this.isAttaching) return;
    this.isAttaching = true;
    this.attachment?.close();
    this.attachment = undefined;
    const { connection, taskId, rank, redraws = false } = this.options;
    for (let waitMs = RETRY_MIN_MS; !this.isClosed; waitMs = Math.min(2 * waitMs, RETRY_MAX_MS)) {
      try {
        const attachment = await attach(connection, taskId, {
          rank,
          input: true,
          replaysInput: !this.options.joins,
          size: redraws ? this.size && shrink(this.size) : this.size,
          onInputState: (state) => this.onInputState(state),
          lost: () => void this.attach(),
        });
        this.attachment = attachment;
        if (this.isClosed) attachment.close();
        // Programs redraw when the terminal size changes.
        else if (redraws) this.restoreSizeSoon();
        break;
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        // Except for these and NOT_ALLOWED, errors are retried: the task may not have a process
        // yet, or its agent may be restarting.
        if (error.code === 'TASK_ENDED' || error.code === 'NO_TASK') break;
        if (error.code === 'NOT_ALLOWED') {
          this.close();
          this.options.onDenied(error);
        }
      }
      await this.pause(waitMs);
    }
    this.isAttaching = false;
  }

  private restoreSizeSoon(): void {
    this.restoreTimer?.cancel();
    this.restoreTimer = this.options.connection.ports.clock.after(REDRAW_RESIZE_MS, () => {
      if (this.size !== undefined) this.resize(this.size);
    });
  }

  private onInputState(state: InputState): void {
    const { source, onBroken } = this.options;
    if (this.isClosed) return;
    // Every heartbeat of the agent repeats the state. In any state but `open` and `lost`, the task
    // takes no input from us: it has no stdin, has closed it, or another client writes to it.
    if (state === 'open') this.open();
    else if (state === 'lost') {
      this.close();
      onBroken('its agent restarted while it was reading stdin, so part of the input is lost');
    } else if (!this.input.hasEnded && this.attachment?.attemptId === this.opened?.attemptId)
      source.pause();
  }

  /** Connects the source to the current attempt, after replaying buffered input. */
  private open(): void {
    const { attachment } = this;
    if (attachment === undefined || attachment === this.opened) return;
    const { source, joins, onBroken } = this.options;
    const { firstOffset } = this.input;
    const isSameAttempt = attachment.attemptId === this.opened?.attemptId;
    // We have attached to the same attempt again, for example after its agent restarted. Piped
    // input keeps its channel, and continues where it was. A restarted agent counts a terminal's
    // input from zero, so a terminal (which has a size) gets a new channel below.
    if (joins && isSameAttempt && this.size === undefined) {
      attachment.setChannel(INPUT_CHANNEL, this.input.channel!);
      return;
    }
    // The task is being retried, and the new attempt needs its input from the first byte. The
    // replay buffer has already dropped that byte, and the task must not run on partial input.
    if (firstOffset > 0 && !joins && !isSameAttempt) {
      this.close();
      onBroken(
        `it is being retried, but its input exceeded the ${REPLAY_BYTES_MAX / 1024 / 1024} MiB that can be replayed`,
      );
      return;
    }
    this.opened = attachment;
    const channel = new ByteChannel({
      channel: INPUT_CHANNEL,
      direction: 'out',
      joins,
      firstOffset,
      sendMessage: (message) => this.attachment?.say(message),
      onClose: () => {
        if (!this.input.hasEnded) source.pause(); // the task has closed its stdin
      },
    });
    attachment.setChannel(INPUT_CHANNEL, channel);
    this.input.connect(channel);
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.options.connection.ports.clock.after(ms, () => this.wake?.());
      this.wake = () => {
        this.wake = undefined;
        timer.cancel();
        resolve();
      };
    });
  }
}

function shrink({ columns, rows }: TerminalSize): TerminalSize {
  return { columns, rows: Math.max(1, rows - 1) };
}
