/**
 * Gives a task its standard input, from one source, whichever attempt runs. What was sent is kept, up to a bound: when
 * the task is tried again, the new attempt gets everything from the beginning.
 */

import { IDLE_PIPE } from '../../../actors/ports/inside.ts';
import { ByteChannel } from '../../../actors/shared/byte-channel.ts';
import {
  INPUT_CHANNEL,
  type InputState,
  type TerminalSize,
} from '../../../protocol/agents/attachment.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { TaskView } from '../../../protocol/tasks/task-api.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import type { InputSource } from '../../core/context.ts';
import { type Attachment, attach } from './attachment.ts';

/** For another attempt. */
const KEPT_BYTES = 16 * 1024 * 1024;
const AGAIN_MIN_MS = 20;
const AGAIN_MAX_MS = 500;
/** A program that looks only when the size is the old one again sees no change, and draws nothing. */
const SMALLER_MS = 1000;

export interface TaskInputOptions {
  readonly connection: Connection;
  readonly taskId: string;
  readonly rank?: number | undefined;
  readonly source: InputSource;
  /** The task may have got something before, from others: ours comes behind it, and is not kept. */
  readonly joins: boolean;
  /** Of the terminal, where the task runs in one. */
  readonly size?: TerminalSize | undefined;
  /** What fills the screen is to be drawn again: its program has done so for another terminal. */
  readonly redraws?: boolean;
  /** The task cannot get what it should: why. */
  broken(why: string): void;
  /** This client may not write to it. */
  refused(error: MesozooError): void;
}

export class TaskInput {
  private readonly options: TaskInputOptions;
  private attachment: Attachment | undefined;
  private channel: ByteChannel | undefined;
  /** Whose the channel is. */
  private attemptId: string | undefined;
  private kept: Uint8Array[] | undefined = [];
  private keptBytes = 0;
  private hasStarted = false;
  private hasEnded = false;
  private isAttaching = false;
  private isClosed = false;
  private size: TerminalSize | undefined;
  private restoring: { cancel(): void } | undefined;
  private again: (() => void) | undefined;

  constructor(options: TaskInputOptions) {
    this.options = options;
    this.size = options.size;
  }

  /** At each change of the task's state. */
  changed({ state, attempt }: TaskView): void {
    const current = (attempt?.parts?.[this.options.rank ?? 0] ?? attempt)?.attemptId;
    if (state === 'TASK_BLOCKED' || state === 'TASK_QUEUED' || current === undefined) return;
    this.again?.();
    if (this.attachment?.attemptId !== current) void this.attach();
  }

  /** False where there is no attempt that could be told. */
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
    this.restoring?.cancel();
    this.again?.();
    this.attachment?.close();
    this.options.source.stop();
  }

  private async attach(): Promise<void> {
    if (this.isAttaching) return;
    this.isAttaching = true;
    this.attachment?.close();
    this.attachment = undefined;
    const { connection, taskId, rank, redraws = false } = this.options;
    for (let waitMs = AGAIN_MIN_MS; !this.isClosed; waitMs = Math.min(2 * waitMs, AGAIN_MAX_MS)) {
      try {
        const attachment = await attach(connection, taskId, {
          rank,
          input: true,
          size: redraws ? this.size && smaller(this.size) : this.size,
          heard: (state) => this.heard(state),
          lost: () => void this.attach(),
        });
        this.attachment = attachment;
        if (this.isClosed) attachment.close();
        // Programs do that when the size changes.
        else if (redraws) this.restoreSizeSoon();
        break;
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        if (error.code === 'TASK_ENDED' || error.code === 'NO_TASK') break;
        if (error.code === 'NOT_ALLOWED') {
          this.close();
          this.options.refused(error);
        }
      }
      await this.pause(waitMs);
    }
    this.isAttaching = false;
  }

  private restoreSizeSoon(): void {
    this.restoring?.cancel();
    this.restoring = this.options.connection.ports.clock.after(SMALLER_MS, () => {
      if (this.size !== undefined) this.resize(this.size);
    });
  }

  private heard(state: InputState): void {
    const { source, broken } = this.options;
    if (this.isClosed) return;
    if (state === 'open') this.open();
    else if (state === 'lost') {
      this.close();
      broken('its agent was started again while it read its input, of which a part is lost');
    } else if (!this.hasEnded && this.attachment?.attemptId === this.attemptId) source.pause();
  }

  /** The present attempt reads. */
  private open(): void {
    const { attachment } = this;
    if (attachment === undefined) return;
    if (this.channel !== undefined && this.attemptId === attachment.attemptId) {
      attachment.setChannel(INPUT_CHANNEL, this.channel);
      return;
    }
    const { source, joins, broken } = this.options;
    if (this.kept === undefined && !joins) {
      this.close();
      broken(
        `it is tried again, and its input was longer than the ${KEPT_BYTES / 1024 / 1024} MiB that are kept for that`,
      );
      return;
    }
    this.attemptId = attachment.attemptId;
    const channel = new ByteChannel({
      channel: INPUT_CHANNEL,
      direction: 'out',
      joins,
      say: (message) => this.attachment?.say(message),
      over: () => {
        if (!this.hasEnded) source.pause(); // the task reads no more
      },
    });
    channel.pipe = {
      ...IDLE_PIPE,
      pause: () => source.pause(),
      resume: () => source.resume(),
    };
    this.channel = channel;
    attachment.setChannel(INPUT_CHANNEL, channel);
    if (this.hasStarted) source.resume();
    for (const bytes of this.kept ?? []) channel.handlers.data(bytes);
    if (this.hasEnded) channel.handlers.ended();
    if (this.hasStarted) return;
    this.hasStarted = true;
    source.start({
      data: (bytes) => {
        if (!joins) this.keep(bytes);
        this.channel?.handlers.data(bytes);
      },
      ended: () => {
        this.hasEnded = true;
        this.channel?.handlers.ended();
      },
    });
  }

  private keep(bytes: Uint8Array): void {
    this.keptBytes += bytes.length;
    if (this.keptBytes > KEPT_BYTES) this.kept = undefined;
    this.kept?.push(bytes);
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.options.connection.ports.clock.after(ms, () => this.again?.());
      this.again = () => {
        this.again = undefined;
        timer.cancel();
        resolve();
      };
    });
  }
}

function smaller({ columns, rows }: TerminalSize): TerminalSize {
  return { columns, rows: Math.max(1, rows - 1) };
}
