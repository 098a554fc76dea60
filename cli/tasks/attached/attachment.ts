/**
 * A client that is attached to a running task: it speaks with the task's agent itself (protocol/agents/attachment.ts), says
 * every second that it is there, and hears whether the agent is.
 */
import type { Subscription, Timer } from '../../../actors/ports/actor.ts';
import { ByteChannel } from '../../../actors/shared/byte-channel.ts';
import {
  ATTACHED_SILENCE_MS,
  ATTACHED_WORD_MS,
  type AttachedAgentMessage,
  type AttachedClientMessage,
  type ChannelMessage,
  type ExecEnd,
  INPUT_CHANNEL,
  type InputState,
  readFromAgent,
  type TerminalSize,
} from '../../../protocol/agents/attachment.ts';
import { pack } from '../../../protocol/core/codec.ts';
import { inboxFor, machineAt } from '../../../protocol/nats/subjects.ts';
import type { TaskReplies } from '../../../protocol/tasks/task-api.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';

export interface AttachmentOptions {
  readonly rank?: number | undefined;
  /** To write the standard input. */
  readonly input?: boolean;
  readonly size?: TerminalSize | undefined;
  /** What the agent says of the standard input, every second. */
  heard?(input: InputState): void;
  /** Of a command inside the task. */
  exited?(end: ExecEnd): void;
  /** Nothing more comes of this attachment: the agent is silent, or says `why` this client may not stay. */
  lost?(why?: string): void;
}

/** Rejects with MesozooError: NO_OUTPUT while the task does not run, TASK_ENDED. */
export async function attach(
  connection: Connection,
  taskId: string,
  options: AttachmentOptions = {},
): Promise<Attachment> {
  const { rank = 0 } = options;
  const reply = await connection.ask<TaskReplies['attach']>(
    connection.subjects.task('attach'),
    { taskId, rank },
    { repeatable: true },
  );
  return new Attachment(connection, reply, options);
}

export class Attachment {
  readonly attemptId: string;
  private readonly connection: Connection;
  private readonly subject: string;
  private readonly inbox: string;
  private readonly options: AttachmentOptions;
  private readonly subscription: Subscription;
  private readonly channels = new Map<number, ByteChannel>();
  /** Connections that the agent has not spoken of yet, with their ports. */
  private readonly asked = new Map<number, number>();
  private size: TerminalSize | undefined;
  private interrupts = 0;
  private connections = INPUT_CHANNEL;
  private heardAtMs: number;
  private timer: Timer | undefined;
  private isClosed = false;

  constructor(
    connection: Connection,
    { attemptId, subject }: Pick<TaskReplies['attach'], 'attemptId' | 'subject'>,
    options: AttachmentOptions,
  ) {
    const { transport, clock } = connection.ports;
    this.connection = connection;
    this.attemptId = attemptId;
    this.subject = subject;
    this.options = options;
    this.size = options.size;
    const token = subject.slice(subject.lastIndexOf('.') + 1);
    this.inbox = `${inboxFor(transport.inbox, machineAt(subject))}.attached.${token}`;
    this.heardAtMs = clock.monotonicMs();
    this.subscription = transport.subscribe(this.inbox, ({ payload }) =>
      this.receive(readFromAgent(payload)),
    );
    this.tell();
    this.arm();
  }

  interrupt(): void {
    this.interrupts += 1;
    this.tell();
  }

  resize(size: TerminalSize): void {
    this.size = size;
    this.tell();
  }

  /** For the standard input, or an output of a command inside the task. */
  setChannel(number: number, channel: ByteChannel): void {
    this.channels.set(number, channel);
  }

  /** Should the agent send more there, it is told that this is over. */
  dropChannel(number: number): void {
    this.channels.delete(number);
  }

  /** To a port of the task; give its pipe to what is returned. */
  connect(port: number): ByteChannel {
    this.connections += 1;
    const number = this.connections;
    const channel = new ByteChannel({
      channel: number,
      direction: 'both',
      say: (message) => this.say(message),
      over: () => {
        this.channels.delete(number);
        this.asked.delete(number);
      },
    });
    this.channels.set(number, channel);
    this.asked.set(number, port);
    this.say({ type: 'connect', channel: number, port });
    return channel;
  }

  say(message: AttachedClientMessage): void {
    if (!this.isClosed) this.connection.ports.transport.publish(this.subject, pack(message));
  }

  close(): void {
    if (this.isClosed) return;
    this.say({ type: 'leave' });
    this.isClosed = true;
    this.timer?.cancel();
    this.subscription.unsubscribe();
    for (const [number, channel] of this.channels) if (number !== INPUT_CHANNEL) channel.destroy();
  }

  private tell(): void {
    const { inbox, interrupts, size, options } = this;
    const input = options.input === true;
    this.say({ type: 'here', inbox, input, interrupts, ...(size !== undefined && { size }) });
  }

  private arm(): void {
    const { clock } = this.connection.ports;
    this.timer = clock.after(ATTACHED_WORD_MS, () => {
      if (clock.monotonicMs() - this.heardAtMs > ATTACHED_SILENCE_MS) {
        this.lose();
        return;
      }
      this.tell();
      for (const [channel, port] of this.asked) this.say({ type: 'connect', channel, port });
      for (const channel of this.channels.values()) channel.look();
      this.arm();
    });
  }

  private receive(message: AttachedAgentMessage): void {
    if (this.isClosed) return;
    this.heardAtMs = this.connection.ports.clock.monotonicMs();
    if (message.type === 'there') this.options.heard?.(message.input);
    else if (message.type === 'exited') this.options.exited?.(message);
    else if (message.type === 'expelled') this.lose(message.why);
    else this.pass(message);
  }

  private lose(why?: string): void {
    this.close();
    this.options.lost?.(why);
  }

  private pass(message: ChannelMessage): void {
    const { channel: number } = message;
    const channel = this.channels.get(number);
    if (this.asked.delete(number)) channel?.tell();
    if (channel !== undefined) channel.receive(message);
    else if (message.type === 'data') this.say({ type: 'gone', channel: number });
  }
}
