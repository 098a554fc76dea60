/**
 * Manages the clients attached to attempts. Their data goes to the attempt's stdin, to its sockets
 * or to ports on this host. Output is delivered separately (output-streamer.ts).
 *
 * stdin belongs to the attempt and stays open when a client leaves; only an explicit EOF closes it.
 */
import {
  ATTACH_HEARTBEAT_MS,
  type AttachedClientMessages,
  type ChannelMessage,
  INPUT_CHANNEL,
  type InputState,
} from '#protocol/agents/attachment.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { Timer } from '../../ports/actor.ts';
import type { Processes } from '../../ports/processes.ts';
import { ByteChannel } from '../../shared/byte-channel.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import { getInputKind } from '../launch/launch-spec.ts';
import { type AssignedTask, getTaskAccount } from '../model/task.ts';
import { AttachSession, type AttachSessionDeps } from './attach-session.ts';
import { type AdmittedUser, toSessionUser } from './exec-sessions.ts';
import type { OutputStreamer } from './output-streamer.ts';

/** Each client costs one tick per second. */
const CLIENTS_MAX = 1000;
/** Per client. Each connection may buffer two windows. */
const CONNECTIONS_MAX = 256;

export interface AttachManagerDeps extends AttachSessionDeps {
  readonly processes: Processes;
  readonly attempts: Pick<AttemptManager, 'running' | 'runner'>;
  readonly output: Pick<OutputStreamer, 'startInteractive' | 'stopInteractive'>;
}

interface Input {
  state: Exclude<InputState, 'replaced'>;
  channel?: ByteChannel;
  writer?: AttachSession;
  /**
   * Set if an earlier agent process has written to this stdin. It may have acknowledged more bytes
   * than it has passed on. Only a client that can send those again may continue; any other is told
   * that the input is lost, because it would leave a gap.
   */
  needsReplay?: boolean;
}

export class AttachManager {
  private readonly deps: AttachManagerDeps;
  private readonly clients = new Set<AttachSession>();
  private readonly inputs = new Map<AttemptId, Input>();
  private timer: Timer | undefined;

  constructor(deps: AttachManagerDeps) {
    this.deps = deps;
  }

  /**
   * Opens a subject for one client, which must send a heartbeat soon. `found` is false if the
   * attempt is not running.
   */
  attach(
    attemptId: AttemptId,
    user?: AdmittedUser,
  ): { readonly found: boolean; readonly token: string } {
    const { attempts, output } = this.deps;
    const attempt = attempts.running(attemptId);
    if (attempt === undefined || this.clients.size >= CLIENTS_MAX)
      return { found: false, token: '' };
    // A late `connect` must not reopen a closed connection.
    const closedConnections = new Set<number>();
    const client: AttachSession = new AttachSession(
      this.deps,
      attemptId,
      toSessionUser(user, attempt.task?.owner),
      {
        heartbeat: (message, isFirst) => this.onHeartbeat(client, message, isFirst),
        signal: (signal) =>
          attempts.running(attemptId) && attempts.runner.forwardSignal(attempt, signal),
        resize: (size) => {
          if (attempts.running(attemptId) === undefined) return;
          attempts.runner.resize(attempt, size);
          output.startInteractive(attemptId);
        },
        receive: (message) =>
          message.type === 'connect'
            ? this.connect(client, attempt.task!, message, closedConnections)
            : this.pass(client, message),
        revoked: (reason) => client.send({ type: 'revoked', reason }),
        closed: () => this.forget(client),
      },
    );
    this.clients.add(client);
    return { found: true, token: client.token };
  }

  stop(): void {
    this.timer?.cancel();
    for (const client of this.clients) client.close();
  }

  private onHeartbeat(
    client: AttachSession,
    { input: wantsInput, replaysInput }: AttachedClientMessages['clientHeartbeat'],
    isFirst: boolean,
  ): void {
    const input = wantsInput ? this.getInput(client.attemptId) : undefined;
    if (input?.needsReplay && !replaysInput) {
      client.send({ type: 'agentHeartbeat', input: 'lost' });
      return;
    }
    // Only one client writes to stdin. The newest takes over, and the earlier one is told so.
    if (isFirst && input !== undefined) input.writer = client;
    const isWriter = input?.writer === client;
    const state = input?.state ?? 'none';
    client.send({
      type: 'agentHeartbeat',
      input: state === 'open' && !isWriter ? 'replaced' : state,
    });
    if (isWriter) input.channel?.sendAck();
  }

  private connect(
    client: AttachSession,
    task: AssignedTask,
    { channel: number, port, socket }: AttachedClientMessages['connect'],
    closed: Set<number>,
  ): void {
    let channel = client.channels.get(number);
    if (channel === undefined) {
      if (
        // A custom executor's task has no process and so no account: the agent's would be used.
        task.executor !== 'process' ||
        (port === undefined) === (socket === undefined) ||
        closed.has(number) ||
        number === INPUT_CHANNEL ||
        client.channels.size >= CONNECTIONS_MAX
      ) {
        client.send({ type: 'gone', channel: number });
        return;
      }
      channel = client.openChannel(number, 'both', () => closed.add(number));
      const target = port ?? { sandbox: client.attemptId, name: socket! };
      channel.pipe = this.deps.processes.connect(getTaskAccount(task), target, channel.handlers);
    }
    channel.sendAck();
  }

  /** Handles a message for stdin, or for a connection that does not exist. */
  private pass(client: AttachSession, message: ChannelMessage): void {
    const input = this.inputs.get(client.attemptId);
    if (message.channel !== INPUT_CHANNEL) {
      if (message.type === 'data') client.send({ type: 'gone', channel: message.channel });
    }
    // A writer's abort does not close stdin, so that the next client can use it.
    else if (input?.writer === client && message.type !== 'gone') input.channel?.receive(message);
  }

  /** Returns the attempt's stdin, opening it for the first writer. */
  private getInput(attemptId: AttemptId): Input | undefined {
    const { attempts, processes } = this.deps;
    const known = this.inputs.get(attemptId);
    if (known !== undefined) return known;
    const attempt = attempts.running(attemptId);
    // The attempt has ended since the client attached, or was launched with an empty stdin.
    if (attempt?.task === undefined || getInputKind(attempt.task.info) === undefined)
      return undefined;
    const input: Input = { state: 'open' };
    this.inputs.set(attemptId, input);
    const channel = new ByteChannel({
      channel: INPUT_CHANNEL,
      direction: 'in',
      sendMessage: (message) => input.writer?.send(message),
      onClose: () => {
        input.state = 'ended';
      },
    });
    const pipe = processes.openInput(attemptId, channel.handlers);
    channel.pipe = pipe;
    channel.received = pipe?.earlierBytes ?? 0;
    input.needsReplay = pipe?.earlierBytes !== undefined;
    // An earlier agent process has written to this stdin, and has left no record of how much.
    if (channel.pipe === undefined) input.state = 'lost';
    else input.channel = channel;
    this.timer ??= this.deps.clock.after(ATTACH_HEARTBEAT_MS, () => this.tickInputs());
    return input;
  }

  private forget(client: AttachSession): void {
    this.clients.delete(client);
    for (const channel of client.channels.values()) channel.destroy();
    const input = this.inputs.get(client.attemptId);
    if (input?.writer === client) input.writer = undefined;
    // The attempt's output is polled at the fast rate as long as any client with a terminal
    // remains.
    for (const { attemptId, size } of this.clients)
      if (attemptId === client.attemptId && size !== undefined) return;
    this.deps.output.stopInteractive(client.attemptId);
  }

  private tickInputs(): void {
    const { clock, attempts } = this.deps;
    for (const [attemptId, { channel }] of this.inputs)
      if (attempts.running(attemptId) !== undefined) channel?.tick();
      else {
        this.inputs.delete(attemptId);
        channel?.destroy();
      }
    this.timer =
      this.inputs.size > 0 ? clock.after(ATTACH_HEARTBEAT_MS, () => this.tickInputs()) : undefined;
  }
}
