/**
 * Clients that are attached to attempts (protocol/agents/attachment.ts): what they write goes to the attempt's standard input or
 * to ports of this machine, and their Ctrl-C becomes a signal. What the attempt writes goes its usual way (output.ts).
 *
 * The master has said who may; each client then has a subject of its own, and is forgotten when it falls silent or
 * loses the right. The input belongs to the attempt and stays as it is when its client goes: only a client's own word ends it.
 */
import {
  ATTACHED_SILENCE_MS,
  ATTACHED_WORD_MS,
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
import type { Attempts } from '../attempts/attempts.ts';
import { inputOf } from '../launch/task-process.ts';
import type { Output } from './output.ts';
import { type Admitted, type Visits, visitorOf } from './visits.ts';

/** Each costs a look a second. */
const CLIENTS_MAX = 1000;
/** Of one client; each may keep two windows of bytes. */
const CONNECTIONS_MAX = 256;
const TOKEN_BYTES = 16;

export interface AttachmentsDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly agentId: string;
  readonly processes: Processes;
  readonly attempts: Pick<Attempts, 'running' | 'execution'>;
  readonly output: Pick<Output, 'hurry' | 'calm'>;
  readonly visits: Visits;
}

interface Client {
  readonly attemptId: AttemptId;
  readonly subscription: Subscription;
  readonly endVisit: () => void;
  readonly connections: Map<number, ByteChannel>;
  /** Numbers of connections that are over: a late `connect` opens none of them again. */
  readonly past: Set<number>;
  /** Where it listens: known from its first word. */
  inbox: string | undefined;
  heardAtMs: number;
  interrupts: number;
  size: string;
}

interface Input {
  state: Exclude<InputState, 'replaced'>;
  channel?: ByteChannel;
  writer?: Client;
}

export class Attachments {
  private readonly deps: AttachmentsDeps;
  private readonly clients = new Set<Client>();
  private readonly inputs = new Map<AttemptId, Input>();
  private readonly handlers: Handlers<AttachedClientMessages, [client: Client]>;
  private timer: Timer | undefined;

  constructor(deps: AttachmentsDeps) {
    this.deps = deps;
    this.handlers = {
      here: (message, client) => this.here(message, client),
      connect: (message, client) => this.connect(message, client),
      leave: (_, client) => this.forget(client),
      data: (message, client) => this.pass(message, client),
      taken: (message, client) => this.pass(message, client),
      gone: (message, client) => this.pass(message, client),
    };
  }

  /** For one client, which has to say a word soon. Not found: the attempt does not run yet, or any more. */
  attach(
    attemptId: AttemptId,
    visitor?: Admitted,
  ): { readonly found: boolean; readonly token: string } {
    const { clock, random, transport, subjects, agentId, attempts, visits } = this.deps;
    const attempt = attempts.running(attemptId);
    if (attempt === undefined || this.clients.size >= CLIENTS_MAX)
      return { found: false, token: '' };
    const token = Buffer.from(random.bytes(TOKEN_BYTES)).toString('hex');
    const client: Client = {
      attemptId,
      subscription: transport.subscribe(subjects.taskAt(agentId, token), ({ payload }) =>
        this.receive(payload, client),
      ),
      endVisit: visits.begin(visitorOf(visitor, attempt.task?.owner), (why) => {
        this.say(client, { type: 'expelled', why });
        this.forget(client);
      }),
      connections: new Map(),
      past: new Set(),
      inbox: undefined,
      heardAtMs: clock.monotonicMs(),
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

  // ── What clients say ──────────────────────────────────────────────────────────────────────────────────────

  private receive(payload: Uint8Array, client: Client): void {
    let message: AttachedClientMessage;
    try {
      message = readFromClient(payload);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      const { attemptId } = client;
      this.deps.log.warn('word of an attached client ignored', { attemptId, why: error.message });
      return;
    }
    client.heardAtMs = this.deps.clock.monotonicMs();
    const handle = this.handlers[message.type] as (
      message: AttachedClientMessage,
      client: Client,
    ) => void;
    handle(message, client);
  }

  private here(
    { inbox, input: wantsInput, interrupts, size }: AttachedClientMessages['here'],
    client: Client,
  ): void {
    const { attempts, output } = this.deps;
    if (!isInbox(inbox)) return;
    const isNew = client.inbox === undefined;
    client.inbox = inbox;
    const attempt = attempts.running(client.attemptId);
    if (interrupts > client.interrupts && attempt !== undefined)
      attempts.execution.passOn(attempt, 'SIGINT');
    client.interrupts = interrupts;
    const asText = size === undefined ? '' : `${size.columns}x${size.rows}`;
    if (size !== undefined && asText !== client.size && attempt !== undefined) {
      attempts.execution.resize(attempt, size);
      output.hurry(client.attemptId);
    }
    client.size = asText;
    const input = wantsInput ? this.inputOf(client.attemptId) : undefined;
    if (isNew && input !== undefined) input.writer = client;
    const isWriter = input?.writer === client;
    const state = input?.state ?? 'none';
    this.say(client, {
      type: 'there',
      input: state === 'open' && !isWriter ? 'replaced' : state,
    });
    if (isWriter) input.channel?.tell();
  }

  private connect(
    { channel: number, port }: AttachedClientMessages['connect'],
    client: Client,
  ): void {
    const known = client.connections.get(number);
    if (known !== undefined) {
      known.tell();
      return;
    }
    const isOneTooMany = client.connections.size >= CONNECTIONS_MAX;
    if (client.past.has(number) || number === INPUT_CHANNEL || isOneTooMany) {
      this.say(client, { type: 'gone', channel: number });
      return;
    }
    const channel = new ByteChannel({
      channel: number,
      direction: 'both',
      say: (message) => this.say(client, message),
      over: () => {
        client.connections.delete(number);
        client.past.add(number);
      },
    });
    client.connections.set(number, channel);
    channel.pipe = this.deps.processes.connect(port, channel.handlers);
    channel.tell();
  }

  private pass(message: ChannelMessage, client: Client): void {
    const { channel: number } = message;
    if (number === INPUT_CHANNEL) {
      const input = this.inputs.get(client.attemptId);
      // One that reads no more of what it was to write leaves the input to the next.
      if (input?.writer === client && message.type !== 'gone') input.channel?.receive(message);
      return;
    }
    const channel = client.connections.get(number);
    if (channel !== undefined) channel.receive(message);
    else if (message.type === 'data') this.say(client, { type: 'gone', channel: number });
  }

  // ── Inside ────────────────────────────────────────────────────────────────────────────────────────────────

  /** Opened when the first client wants to write. */
  private inputOf(attemptId: AttemptId): Input | undefined {
    const { attempts, processes } = this.deps;
    const known = this.inputs.get(attemptId);
    if (known !== undefined) return known;
    const attempt = attempts.running(attemptId);
    if (attempt?.task === undefined || inputOf(attempt.task.info) === undefined) return undefined;
    const input: Input = { state: 'open' };
    this.inputs.set(attemptId, input);
    const channel = new ByteChannel({
      channel: INPUT_CHANNEL,
      direction: 'in',
      say: (message) => input.writer && this.say(input.writer, message),
      over: () => {
        input.state = 'ended';
      },
    });
    channel.pipe = processes.openInput(attemptId, channel.handlers);
    if (channel.pipe === undefined) input.state = 'lost';
    else input.channel = channel;
    return input;
  }

  private say(client: Client, message: AttachedAgentMessage): void {
    if (client.inbox !== undefined) this.deps.transport.publish(client.inbox, pack(message));
  }

  private forget(client: Client): void {
    if (!this.clients.delete(client)) return;
    client.subscription.unsubscribe();
    client.endVisit();
    for (const channel of client.connections.values()) channel.destroy();
    const input = this.inputs.get(client.attemptId);
    if (input?.writer === client) input.writer = undefined;
    for (const { attemptId, size } of this.clients)
      if (attemptId === client.attemptId && size !== '') return;
    this.deps.output.calm(client.attemptId);
  }

  private arm(): void {
    if (this.timer !== undefined || this.clients.size + this.inputs.size === 0) return;
    this.timer = this.deps.clock.after(ATTACHED_WORD_MS, () => {
      this.timer = undefined;
      this.look();
      this.arm();
    });
  }

  private look(): void {
    const { clock, attempts } = this.deps;
    const silentSinceMs = clock.monotonicMs() - ATTACHED_SILENCE_MS;
    for (const client of this.clients) {
      if (client.heardAtMs < silentSinceMs) this.forget(client);
      else for (const channel of client.connections.values()) channel.look();
    }
    for (const [attemptId, { channel }] of this.inputs)
      if (attempts.running(attemptId) !== undefined) channel?.look();
      else {
        this.inputs.delete(attemptId);
        channel?.destroy();
      }
  }
}
