/**
 * The client side of an attachment to a running task. It talks directly to the task's agent
 * (protocol/agents/attachment.ts), sends a heartbeat every second, and watches the agent's
 * heartbeats.
 */
import type { Subscription, Timer } from '#actors/ports/actor.ts';
import { ByteChannel } from '#actors/shared/byte-channel.ts';
import {
  ATTACH_HEARTBEAT_MS,
  ATTACH_TIMEOUT_MS,
  type AttachedAgentMessage,
  type AttachedClientMessage,
  type ChannelMessage,
  CUT_SUSPECTED_MS,
  type ExecEnd,
  INPUT_CHANNEL,
  type InputState,
  type Resumption,
  readFromAgent,
  type TerminalSize,
} from '#protocol/agents/attachment.ts';
import { pack } from '#protocol/core/codec.ts';
import { hostWritableInbox, parseSubjectHost } from '#protocol/nats/subjects.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { probeAgent } from './probe-agent.ts';

export interface AttachmentOptions {
  /**
   * Set for an exec command that outlives its session: its id, and the offsets at which its streams
   * continue. Such an attachment does not end when the agent is silent, as in a network partition,
   * but waits for as long as the task's attempt does.
   */
  readonly resumption?: Resumption | undefined;
  readonly replaysInput?: boolean;
  readonly rank?: number | undefined;
  /** Whether this client writes to the task's stdin. */
  readonly input?: boolean;
  readonly size?: TerminalSize | undefined;
  /** Called with the state of the task's stdin at each heartbeat of the agent. */
  onInputState?(input: InputState, isResumable?: boolean): void;
  /** Called when the command of an exec session exits. */
  exited?(end: ExecEnd): void;
  /**
   * Called when the attachment is lost: the agent's heartbeats stopped, or it expelled this client
   * with the given reason.
   */
  lost?(reason?: string): void;
}

/** Rejects with NO_OUTPUT while the task is not running, and with TASK_ENDED after it has ended. */
export async function attach(
  connection: Connection,
  taskId: string,
  options: AttachmentOptions = {},
): Promise<Attachment> {
  const { rank = 0 } = options;
  const reply = await connection.call('task.attach', { taskId, rank });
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
  /**
   * Forwarded connections that the agent has not acknowledged yet: the task's port by channel
   * number.
   */
  private readonly pendingConnections = new Map<number, number>();
  private size: TerminalSize | undefined;
  /** The number of Ctrl-Cs so far. Every heartbeat repeats it, so a lost message loses none. */
  private interrupts = 0;
  private connections = INPUT_CHANNEL;
  private lastReceivedAtMs: number;
  private timer: Timer | undefined;
  private isClosed = false;
  private probeTimer: Timer | undefined;
  private isProbing = false;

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
    this.inbox = `${hostWritableInbox(transport.inbox, parseSubjectHost(subject))}.attached.${token}`;
    this.lastReceivedAtMs = clock.monotonicMs();
    this.subscription = transport.subscribe(this.inbox, ({ payload }) =>
      this.receive(readFromAgent(payload)),
    );
    this.sendHeartbeat();
    this.scheduleHeartbeat();
  }

  get isOpen(): boolean {
    return !this.isClosed;
  }

  interrupt(): void {
    this.interrupts += 1;
    this.sendHeartbeat();
  }

  resize(size: TerminalSize): void {
    this.size = size;
    this.sendHeartbeat();
  }

  /** Registers a channel for stdin, or for an output stream of an exec session. */
  setChannel(number: number, channel: ByteChannel): void {
    this.channels.set(number, channel);
  }

  /** Unregisters a channel. If the agent sends more data on it, the reply is `gone`. */
  dropChannel(number: number): void {
    this.channels.delete(number);
  }

  /**
   * Opens a connection to a port of the task. The caller must set `pipe` on the returned channel.
   */
  connect(port: number): ByteChannel {
    this.connections += 1;
    const number = this.connections;
    const channel = new ByteChannel({
      channel: number,
      direction: 'both',
      sendMessage: (message) => this.say(message),
      onClose: () => {
        this.channels.delete(number);
        this.pendingConnections.delete(number);
      },
    });
    this.channels.set(number, channel);
    this.pendingConnections.set(number, port);
    this.say({ type: 'connect', channel: number, port });
    return channel;
  }

  say(message: AttachedClientMessage): void {
    if (!this.isClosed) this.connection.ports.transport.publish(this.subject, pack(message));
  }

  /** Without `leaves`, the agent is not told. */
  close(leaves = true): void {
    if (this.isClosed) return;
    if (leaves) this.say({ type: 'leave' });
    this.isClosed = true;
    this.timer?.cancel();
    this.probeTimer?.cancel();
    this.subscription.unsubscribe();
    for (const [number, channel] of this.channels) if (number !== INPUT_CHANNEL) channel.destroy();
  }

  private sendHeartbeat(): void {
    const { inbox, interrupts, size, options } = this;
    const input = options.input === true;
    this.say({
      type: 'clientHeartbeat',
      inbox,
      input,
      interrupts,
      ...(size !== undefined && { size }),
      ...(options.resumption && { resumption: options.resumption, survivesPartitions: true }),
      ...(options.replaysInput && { replaysInput: true }),
    });
  }

  private scheduleHeartbeat(): void {
    const { clock } = this.connection.ports;
    this.timer = clock.after(ATTACH_HEARTBEAT_MS, () => {
      const isSilent = this.isSilent();
      if (isSilent && !this.options.resumption) {
        this.handleLoss();
        return;
      }
      this.sendHeartbeat();
      // NATS may have lost a `connect`, so it is repeated until the agent answers on that channel.
      for (const [channel, port] of this.pendingConnections)
        this.say({ type: 'connect', channel, port });
      if (!isSilent) for (const channel of this.channels.values()) channel.tick();
      else if (!this.isProbing) void this.probe();
      this.scheduleHeartbeat();
    });
  }

  private isSilent(): boolean {
    return this.connection.ports.clock.monotonicMs() - this.lastReceivedAtMs > ATTACH_TIMEOUT_MS;
  }

  /**
   * The agent is silent, and we ask the master why. If the agent is unreachable for the master too,
   * the command may still run, so we keep waiting. If the attempt has ended, or the agent answers
   * the master but still not us, this session no longer exists.
   */
  private async probe(): Promise<void> {
    this.isProbing = true;
    const { lastReceivedAtMs } = this;
    const result = await probeAgent(this.connection, this.attemptId, this.options.rank ?? 0);
    if (this.isClosed) return;
    // If the partition has just healed, the next heartbeats are answered.
    this.probeTimer = this.connection.ports.clock.after(CUT_SUSPECTED_MS, () => {
      this.isProbing = false;
      if (result !== 'unreachable' && this.lastReceivedAtMs === lastReceivedAtMs) this.handleLoss();
    });
  }

  private receive(message: AttachedAgentMessage): void {
    if (this.isClosed) return;
    this.lastReceivedAtMs = this.connection.ports.clock.monotonicMs();
    if (message.type === 'agentHeartbeat')
      this.options.onInputState?.(message.input, message.isResumable);
    else if (message.type === 'exited') this.options.exited?.(message);
    else if (message.type === 'revoked') this.handleLoss(message.reason);
    else this.dispatch(message);
  }

  private handleLoss(reason?: string): void {
    // A `leave` would make the agent kill a command that the caller is about to resume.
    this.close(this.options.resumption === undefined);
    this.options.lost?.(reason);
  }

  private dispatch(message: ChannelMessage): void {
    const { channel: number } = message;
    const channel = this.channels.get(number);
    if (this.pendingConnections.delete(number)) channel?.sendAck();
    if (channel !== undefined) channel.receive(message);
    else if (message.type === 'data') this.say({ type: 'gone', channel: number });
  }
}
