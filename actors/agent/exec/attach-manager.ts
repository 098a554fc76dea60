/**
 * Manages the clients attached to attempts (protocol/agents/attachment.ts). Their data goes to the
 * attempt's stdin or to ports on this host, and their Ctrl-C becomes a signal. Output is delivered
 * separately (output-streamer.ts).
 *
 * The master has authorized each client. A client gets its own subject, and is dropped when it
 * times out or loses its permission. stdin belongs to the attempt and stays open when a client
 * leaves; only an explicit EOF closes it.
 */
import {
  ATTACH_HEARTBEAT_MS,
  ATTACH_TIMEOUT_MS,
  type AttachedAgentMessage,
  type AttachedClientMessage,
  type AttachedClientMessages,
  type ChannelMessage,
  INPUT_CHANNEL,
  type InputState,
  readFromClient,
} from '../../../protocol/agents/attachment.ts';
import type { Handlers } from '../../../protocol/core/checks.ts';
import { pack } from '../../../protocol/core/codec.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { isInbox, type Subjects } from '../../../protocol/nats/subjects.ts';
import type { Clock, Logger, Random, Subscription, Timer, Transport } from '../../ports/actor.ts';
import type { Processes } from '../../ports/processes.ts';
import { ByteChannel } from '../../shared/byte-channel.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import { getInputKind } from '../launch/launch-spec.ts';
import { type AdmittedUser, type ExecSessions, toSessionUser } from './exec-sessions.ts';
import type { OutputStreamer } from './output-streamer.ts';

/** Each client costs one tick per second. */
const CLIENTS_MAX = 1000;
/** Per client. Each connection may buffer two windows. */
const CONNECTIONS_MAX = 256;
const TOKEN_BYTES = 16;

export interface AttachManagerDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly agentId: string;
  readonly processes: Processes;
  readonly attempts: Pick<AttemptManager, 'running' | 'runner'>;
  readonly output: Pick<OutputStreamer, 'startInteractive' | 'stopInteractive'>;
  readonly execSessions: ExecSessions;
}

interface Client {
  readonly attemptId: AttemptId;
  readonly subscription: Subscription;
  readonly endSession: () => void;
  readonly connections: Map<number, ByteChannel>;
  /** The numbers of closed connections, so that a late `connect` does not reopen one. */
  readonly closedConnections: Set<number>;
  /** The client's reply subject, known from its first heartbeat. */
  inbox: string | undefined;
  lastMessageAtMs: number;
  interrupts: number;
  size: string;
}

interface Input {
  state: Exclude<InputState, 'replaced'>;
  channel?: ByteChannel;
  writer?: Client;
}

export class AttachManager {
  private readonly deps: AttachManagerDeps;
  private readonly clients = new Set<Client>();
  private readonly inputs = new Map<AttemptId, Input>();
  private readonly handlers: Handlers<AttachedClientMessages, [client: Client]>;
  private timer: Timer | undefined;

  constructor(deps: AttachManagerDeps) {
    this.deps = deps;
    this.handlers = {
      clientHeartbeat: (message, client) => this.onHeartbeat(message, client),
      connect: (message, client) => this.connect(message, client),
      leave: (_, client) => this.forget(client),
      data: (message, client) => this.pass(message, client),
      ack: (message, client) => this.pass(message, client),
      gone: (message, client) => this.pass(message, client),
    };
  }

  /**
   * Opens a subject for one client, which must send a heartbeat soon. `found` is false if the
   * attempt is not running.
   */
  attach(
    attemptId: AttemptId,
    user?: AdmittedUser,
  ): { readonly found: boolean; readonly token: string } {
    const { clock, random, transport, subjects, agentId, attempts, execSessions } = this.deps;
    const attempt = attempts.running(attemptId);
    if (attempt === undefined || this.clients.size >= CLIENTS_MAX)
      return { found: false, token: '' };
    const token = Buffer.from(random.bytes(TOKEN_BYTES)).toString('hex');
    const client: Client = {
      attemptId,
      subscription: transport.subscribe(subjects.taskAt(agentId, token), ({ payload }) =>
        this.receive(payload, client),
      ),
      endSession: execSessions.begin(toSessionUser(user, attempt.task?.owner), (reason) => {
        this.send(client, { type: 'revoked', reason: reason });
        this.forget(client);
      }),
      connections: new Map(),
      closedConnections: new Set(),
      inbox: undefined,
      lastMessageAtMs: clock.monotonicMs(),
      interrupts: 0,
      size: '',
    };
    this.clients.add(client);
    this.arm();
    return { found: true, token };
  }

  stop(): void {
    this.timer?.cancel();
    for (const client of this.clients) this.forget(client);
  }

  // ── Client messages ──────────────────────────────────────────────────────────────────────────────────────

  private receive(payload: Uint8Array, client: Client): void {
    let message: AttachedClientMessage;
    try {
      message = readFromClient(payload);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      const { attemptId } = client;
      this.deps.log.warn('ignoring invalid message from attached client', {
        attemptId,
        reason: error.message,
      });
      return;
    }
    client.lastMessageAtMs = this.deps.clock.monotonicMs();
    const handle = this.handlers[message.type] as (
      message: AttachedClientMessage,
      client: Client,
    ) => void;
    handle(message, client);
  }

  private onHeartbeat(
    { inbox, input: wantsInput, interrupts, size }: AttachedClientMessages['clientHeartbeat'],
    client: Client,
  ): void {
    const { attempts, output } = this.deps;
    if (!isInbox(inbox)) return;
    const isNew = client.inbox === undefined;
    client.inbox = inbox;
    const attempt = attempts.running(client.attemptId);
    if (interrupts > client.interrupts && attempt !== undefined)
      attempts.runner.forwardSignal(attempt, 'SIGINT');
    client.interrupts = interrupts;
    const asText = size === undefined ? '' : `${size.columns}x${size.rows}`;
    if (size !== undefined && asText !== client.size && attempt !== undefined) {
      attempts.runner.resize(attempt, size);
      output.startInteractive(client.attemptId);
    }
    client.size = asText;
    const input = wantsInput ? this.getInput(client.attemptId) : undefined;
    if (isNew && input !== undefined) input.writer = client;
    const isWriter = input?.writer === client;
    const state = input?.state ?? 'none';
    this.send(client, {
      type: 'agentHeartbeat',
      input: state === 'open' && !isWriter ? 'replaced' : state,
    });
    if (isWriter) input.channel?.sendAck();
  }

  private connect(
    { channel: number, port }: AttachedClientMessages['connect'],
    client: Client,
  ): void {
    const known = client.connections.get(number);
    if (known !== undefined) {
      known.sendAck();
      return;
    }
    const isOneTooMany = client.connections.size >= CONNECTIONS_MAX;
    if (client.closedConnections.has(number) || number === INPUT_CHANNEL || isOneTooMany) {
      this.send(client, { type: 'gone', channel: number });
      return;
    }
    const channel = new ByteChannel({
      channel: number,
      direction: 'both',
      sendMessage: (message) => this.send(client, message),
      onClose: () => {
        client.connections.delete(number);
        client.closedConnections.add(number);
      },
    });
    client.connections.set(number, channel);
    channel.pipe = this.deps.processes.connect(port, channel.handlers);
    channel.sendAck();
  }

  private pass(message: ChannelMessage, client: Client): void {
    const { channel: number } = message;
    if (number === INPUT_CHANNEL) {
      const input = this.inputs.get(client.attemptId);
      // A writer's abort does not close stdin, so that the next client can use it.
      if (input?.writer === client && message.type !== 'gone') input.channel?.receive(message);
      return;
    }
    const channel = client.connections.get(number);
    if (channel !== undefined) channel.receive(message);
    else if (message.type === 'data') this.send(client, { type: 'gone', channel: number });
  }

  // ── Internals ────────────────────────────────────────────────────────────────────────────────────────────────

  /** Returns the attempt's stdin, opening it for the first writer. */
  private getInput(attemptId: AttemptId): Input | undefined {
    const { attempts, processes } = this.deps;
    const known = this.inputs.get(attemptId);
    if (known !== undefined) return known;
    const attempt = attempts.running(attemptId);
    if (attempt?.task === undefined || getInputKind(attempt.task.info) === undefined)
      return undefined;
    const input: Input = { state: 'open' };
    this.inputs.set(attemptId, input);
    const channel = new ByteChannel({
      channel: INPUT_CHANNEL,
      direction: 'in',
      sendMessage: (message) => input.writer && this.send(input.writer, message),
      onClose: () => {
        input.state = 'ended';
      },
    });
    channel.pipe = processes.openInput(attemptId, channel.handlers);
    if (channel.pipe === undefined) input.state = 'lost';
    else input.channel = channel;
    return input;
  }

  private send(client: Client, message: AttachedAgentMessage): void {
    if (client.inbox !== undefined) this.deps.transport.publish(client.inbox, pack(message));
  }

  private forget(client: Client): void {
    if (!this.clients.delete(client)) return;
    client.subscription.unsubscribe();
    client.endSession();
    for (const channel of client.connections.values()) channel.destroy();
    const input = this.inputs.get(client.attemptId);
    if (input?.writer === client) input.writer = undefined;
    for (const { attemptId, size } of this.clients)
      if (attemptId === client.attemptId && size !== '') return;
    this.deps.output.stopInteractive(client.attemptId);
  }

  private arm(): void {
    if (this.timer !== undefined || this.clients.size + this.inputs.size === 0) return;
    this.timer = this.deps.clock.after(ATTACH_HEARTBEAT_MS, () => {
      this.timer = undefined;
      this.poll();
      this.arm();
    });
  }

  private poll(): void {
    const { clock, attempts } = this.deps;
    const silentSinceMs = clock.monotonicMs() - ATTACH_TIMEOUT_MS;
    for (const client of this.clients) {
      if (client.lastMessageAtMs < silentSinceMs) this.forget(client);
      else for (const channel of client.connections.values()) channel.tick();
    }
    for (const [attemptId, { channel }] of this.inputs)
      if (attempts.running(attemptId) !== undefined) channel?.tick();
      else {
        this.inputs.delete(attemptId);
        channel?.destroy();
      }
  }
}
