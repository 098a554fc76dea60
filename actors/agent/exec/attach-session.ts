/**
 * The agent's end of the attach protocol (protocol/agents/attachment.ts), for one client that the
 * master has authorized: its subject, heartbeats, Ctrl-C, terminal size and channels. The session
 * ends when the client leaves, times out or loses its permission.
 */
import {
  ATTACH_HEARTBEAT_MS,
  ATTACH_TIMEOUT_MS,
  type AttachedAgentMessage,
  type AttachedClientMessage,
  type AttachedClientMessages,
  type ChannelMessage,
  readFromClient,
  type TerminalSize,
} from '#protocol/agents/attachment.ts';
import type { SessionUser } from '#protocol/auth/user-api.ts';
import { pack } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { isInbox, type Subjects } from '#protocol/nats/subjects.ts';
import type { Ports, Subscription, Timer } from '../../ports/actor.ts';
import { ByteChannel, type ByteChannelOptions } from '../../shared/byte-channel.ts';
import type { Console } from './console.ts';
import type { ExecSessions } from './exec-sessions.ts';

const TOKEN_BYTES = 16;
/** After a partition, the client may reconnect to NATS this much later than the agents. */
const RECONNECT_TIMEOUT_MS = 60_000;

export interface AttachSessionDeps extends Pick<Ports, 'clock' | 'random' | 'log' | 'transport'> {
  readonly subjects: Subjects;
  readonly agentId: string;
  readonly execSessions: ExecSessions;
}

/** What a client is attached to: a task's own command, or an exec command. */
export interface AttachTarget extends Pick<Console, 'signal' | 'resize'> {
  /** Must answer with `agentHeartbeat`. The first call precedes any signal or resize. */
  heartbeat(message: AttachedClientMessages['clientHeartbeat'], isFirst: boolean): void;
  /** Receives requests for connections, and messages for channels that the session does not own. */
  receive?(message: ChannelMessage | AttachedClientMessages['connect']): void;
  /** Tells the client why the session is about to end. */
  revoked(reason: string): void;
  /** `mayReturn`: the client has neither left nor been expelled. */
  closed(mayReturn: boolean): void;
}

export class AttachSession {
  /** The last token of the session's subject. */
  readonly token: string;
  readonly attemptId: AttemptId;
  readonly channels = new Map<number, ByteChannel>();
  /** The size of the client's terminal, if it has one. */
  size: TerminalSize | undefined;
  private readonly deps: AttachSessionDeps;
  private readonly target: AttachTarget;
  private readonly subscription: Subscription;
  private readonly endAuthorization: () => void;
  /** The client's reply subject, known from its first heartbeat. */
  private inbox: string | undefined;
  private silentMs = 0;
  private timeoutMs = ATTACH_TIMEOUT_MS;
  private survivesPartitions = false;
  private interrupts = 0;
  private timer: Timer;

  constructor(
    deps: AttachSessionDeps,
    attemptId: AttemptId,
    user: SessionUser,
    target: AttachTarget,
  ) {
    this.deps = deps;
    this.attemptId = attemptId;
    this.target = target;
    this.token = Buffer.from(deps.random.bytes(TOKEN_BYTES)).toString('hex');
    const subject = deps.subjects.taskAt(deps.agentId, this.token);
    this.subscription = deps.transport.subscribe(subject, ({ payload }) => this.receive(payload));
    this.endAuthorization = deps.execSessions.begin(user, (reason) => {
      target.revoked(reason);
      this.close();
    });
    this.timer = deps.clock.after(ATTACH_HEARTBEAT_MS, () => this.tick());
  }

  send(message: AttachedAgentMessage): void {
    if (this.inbox !== undefined) this.deps.transport.publish(this.inbox, pack(message));
  }

  openChannel(
    number: number,
    direction: ByteChannelOptions['direction'],
    onClose: () => void,
  ): ByteChannel {
    const channel = new ByteChannel({
      channel: number,
      direction,
      sendMessage: (message) => this.send(message),
      onClose: () => {
        this.channels.delete(number);
        onClose();
      },
    });
    this.channels.set(number, channel);
    return channel;
  }

  /** Must be called only once. The target may still send while it is told. */
  close(mayReturn = false): void {
    this.timer.cancel();
    this.subscription.unsubscribe();
    this.endAuthorization();
    this.target.closed(mayReturn);
    this.inbox = undefined;
  }

  private receive(payload: Uint8Array): void {
    let message: AttachedClientMessage;
    try {
      message = readFromClient(payload);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      const fields = { attemptId: this.attemptId, reason: error.message };
      this.deps.log.warn('ignoring invalid message from attached client', fields);
      return;
    }
    this.silentMs = 0;
    this.timeoutMs = ATTACH_TIMEOUT_MS;
    if (message.type === 'clientHeartbeat') this.onHeartbeat(message);
    else if (message.type === 'leave') this.close();
    else if (message.type !== 'connect' && this.channels.has(message.channel))
      this.channels.get(message.channel)!.receive(message);
    else this.target.receive?.(message);
  }

  private onHeartbeat(message: AttachedClientMessages['clientHeartbeat']): void {
    const { inbox, size, interrupts, survivesPartitions = false, resumption } = message;
    // The client names the subject to which we publish. Any other than a reply subject would let it
    // send messages with the agent's permissions.
    if (!isInbox(inbox, this.deps.transport.replyPrefixes)) return;
    const isFirst = this.inbox === undefined;
    this.inbox = inbox;
    // A client can ask us to keep its session through a network partition, instead of timing out.
    // We ignore that for a resumable command: it survives anyway, and its client's next session
    // would have to wait for the end of this one.
    this.survivesPartitions = survivesPartitions && resumption === undefined;
    this.target.heartbeat(message, isFirst);
    // Each heartbeat has the total number of Ctrl-Cs, so that a lost or repeated message is
    // harmless.
    if (interrupts > this.interrupts) this.target.signal('SIGINT');
    this.interrupts = Math.max(this.interrupts, interrupts);
    if (size && (size.columns !== this.size?.columns || size.rows !== this.size.rows))
      this.target.resize(size);
    this.size = size;
  }

  private tick(): void {
    this.timer = this.deps.clock.after(ATTACH_HEARTBEAT_MS, () => this.tick());
    this.silentMs += ATTACH_HEARTBEAT_MS;
    if (this.survivesPartitions && this.deps.execSessions.isPartitioned(this.attemptId))
      this.timeoutMs = this.silentMs + RECONNECT_TIMEOUT_MS;
    if (this.silentMs > this.timeoutMs) this.close(true);
    // Retransmissions into a partition would only fill buffers.
    else if (this.silentMs <= ATTACH_TIMEOUT_MS)
      for (const channel of this.channels.values()) channel.tick();
  }
}
