/**
 * Carries the streams of one exec command, over as many sessions as it takes
 * (docs/design/agents.md#exec-commands-and-checks).
 *
 * A session is one attachment to the task's agent. It is lost when the agent restarts, for example.
 * A resumable command keeps running then, and a new session continues its streams.
 */
import { NULL_PIPE } from '#actors/ports/exec.ts';
import { ByteChannel } from '#actors/shared/byte-channel.ts';
import {
  ATTACH_HEARTBEAT_MS,
  CHANNEL_WINDOW_BYTES,
  type ExecEnd,
  INPUT_CHANNEL,
  OUTPUT_CHANNELS,
  type TerminalSize,
} from '#protocol/agents/attachment.ts';
import { type ErrorCode, isTransient, type MesozooError } from '#protocol/core/errors.ts';
import type { CallRequest } from '#protocol/nats/calls.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import type { InputSource, Output } from '../../core/context.ts';
import type { Stream } from '../stream-options.ts';
import { Attachment } from './attachment.ts';
import { probeAgent } from './probe-agent.ts';
import { ReplayedInput } from './replayed-input.ts';

/** One window may wait here and one in the agent. A source does not pause at once. */
const REPLAY_BYTES = 4 * CHANNEL_WINDOW_BYTES;
/** The agent is away, or has too many sessions. If the task has ended, the next probe shows it. */
const PASSING_CODES: readonly ErrorCode[] = [
  'NO_AGENT',
  'NO_OUTPUT',
  'NOT_RUNNING',
  'LAUNCH_FAILED',
];

export type StreamRequest = CallRequest<'task.exec'> & { stream: true };

export interface ExecTarget {
  readonly attemptId: string;
  readonly subject: string;
  /** Set if the command is to outlive its session. */
  readonly resumable?: { readonly id: string; readonly request: StreamRequest };
}

interface ExecStreams extends Readonly<Record<Stream, Output>> {
  readonly stdin: InputSource | undefined;
  readonly size?: TerminalSize | undefined;
  /** The caller must then close the client. */
  ended(end: ExecEnd): void;
}

export class ExecClient {
  private readonly connection: Connection;
  private readonly target: ExecTarget;
  private readonly streams: ExecStreams;
  private readonly input: ReplayedInput | undefined;
  private readonly offsets = { stdout: 0, stderr: 0 };
  private attachment!: Attachment;
  private size: TerminalSize | undefined;
  /** Unknown until an agent answers. A command that the agent cannot detach ends with its session. */
  private canResume: boolean | undefined;
  /** No heartbeat of the agent has followed the last Ctrl-C, so a new session must repeat it. */
  private isInterruptPending = false;
  private isClosed = false;

  constructor(connection: Connection, target: ExecTarget, streams: ExecStreams) {
    this.connection = connection;
    this.target = target;
    this.streams = streams;
    this.size = streams.size;
    this.input = streams.stdin && new ReplayedInput(streams.stdin, REPLAY_BYTES);
    this.attach(target);
  }

  interrupt(): void {
    this.isInterruptPending = true;
    this.attachment.interrupt();
  }

  resize(size: TerminalSize): void {
    this.size = size;
    this.attachment.resize(size);
  }

  /** Kills the command, if its agent hears it. */
  close(): void {
    this.isClosed = true;
    this.attachment.close();
  }

  private attach(session: ExecTarget): void {
    const { input, offsets } = this;
    const { resumable } = this.target;
    const attachment = new Attachment(this.connection, session, {
      input: input !== undefined,
      size: this.size,
      rank: resumable?.request.rank,
      resumption: resumable && { id: resumable.id, stdin: input?.firstOffset ?? 0, ...offsets },
      onInputState: (_, isResumable = false) => {
        this.canResume = isResumable;
        this.isInterruptPending = false;
      },
      exited: this.streams.ended,
      lost: () =>
        void this.resume().catch(({ message }: Error) =>
          this.streams.ended({ failure: `the command cannot be resumed: ${message}` }),
        ),
    });
    this.attachment = attachment;
    if (this.isInterruptPending) attachment.interrupt();
    for (const stream of ['stdout', 'stderr'] as const) this.forwardOutput(stream);
    input?.connect(this.openChannel(INPUT_CHANNEL, 'out'));
  }

  private async resume(): Promise<void> {
    const { connection } = this;
    const { attemptId, resumable } = this.target;
    while (resumable && this.canResume !== false && !this.isClosed) {
      const { request } = resumable;
      if ((await probeAgent(connection, attemptId, request.rank ?? 0)) === 'ended') break;
      const session = await connection.call('task.exec', request).catch((error: MesozooError) => {
        if (!isTransient(error) && !PASSING_CODES.includes(error.code)) throw error;
      });
      if (this.isClosed) return;
      // Without a session, the request has failed for a passing reason, and we try again. A session
      // in another attempt means that the task was restarted, which the next probe shows.
      if (session?.attemptId === attemptId) return this.attach(session as ExecTarget);
      await new Promise<void>((done) => connection.ports.clock.after(ATTACH_HEARTBEAT_MS, done));
    }
    this.streams.ended({ failure: 'lost contact with the agent, which ends the command' });
  }

  private forwardOutput(stream: Stream): void {
    const output = this.streams[stream];
    const channel = this.openChannel(OUTPUT_CHANNELS[stream], 'in');
    channel.pipe = {
      ...NULL_PIPE,
      get waitingBytes() {
        return output.writableLength ?? 0;
      },
      write: (bytes) => {
        this.offsets[stream] += bytes.length;
        output.write(bytes, channel.handlers.drained);
      },
    };
    channel.sendAck();
  }

  private openChannel(number: number, direction: 'in' | 'out'): ByteChannel {
    const { attachment } = this;
    const channel = new ByteChannel({
      channel: number,
      direction,
      sendMessage: (message) => attachment.say(message),
      onClose: () => attachment.dropChannel(number),
    });
    attachment.setChannel(number, channel);
    return channel;
  }
}
