/**
 * A command inside an attempt and the one client that is attached to it (protocol/agents/attachment.ts). It starts with the
 * client's first word, and is killed when the client leaves or falls silent.
 */
import {
  ATTACHED_SILENCE_MS,
  ATTACHED_WORD_MS,
  type AttachedAgentMessage,
  type AttachedClientMessage,
  type AttachedClientMessages,
  INPUT_CHANNEL,
  OUTPUT_CHANNELS,
  readFromClient,
} from '../../../protocol/agents/attachment.ts';
import { pack } from '../../../protocol/core/codec.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { isInbox, type Subjects } from '../../../protocol/nats/subjects.ts';
import type { Clock, Logger, Subscription, Timer, Transport } from '../../ports/actor.ts';
import {
  IDLE_PIPE,
  type InsideCommand,
  type InsideEnd,
  type InsideSpec,
} from '../../ports/inside.ts';
import { ByteChannel } from '../../shared/byte-channel.ts';
import type { Attempts } from '../attempts/attempts.ts';

export interface StreamedExecDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly agentId: string;
  readonly attempts: Pick<Attempts, 'running' | 'execution'>;
}

interface Options {
  readonly attemptId: AttemptId;
  readonly token: string;
  readonly spec: InsideSpec;
  over(): void;
}

export class StreamedExec {
  private readonly deps: StreamedExecDeps;
  private readonly options: Options;
  private readonly subscription: Subscription;
  /** Those that are not over. */
  private readonly channels = new Map<number, ByteChannel>();
  /** Outputs of which the client has enough for now. */
  private readonly full = new Set<number>();
  private command: InsideCommand | undefined;
  private end: InsideEnd | undefined;
  private inbox: string | undefined;
  private size: InsideSpec['terminal'];
  private silentMs = 0;
  private timer: Timer;

  constructor(deps: StreamedExecDeps, options: Options) {
    this.deps = deps;
    this.options = options;
    this.size = options.spec.terminal;
    const subject = deps.subjects.taskAt(deps.agentId, options.token);
    this.subscription = deps.transport.subscribe(subject, ({ payload }) => this.receive(payload));
    this.timer = deps.clock.after(ATTACHED_WORD_MS, () => this.look());
  }

  /** `failure`: what the client is told. */
  destroy(failure = 'the agent was stopped, and has ended the command'): void {
    this.say({ type: 'exited', failure });
    this.close();
  }

  private close(): void {
    this.inbox = undefined;
    this.timer.cancel();
    this.subscription.unsubscribe();
    this.command?.destroy();
    this.options.over();
  }

  private receive(payload: Uint8Array): void {
    let message: AttachedClientMessage;
    try {
      message = readFromClient(payload);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      const { attemptId } = this.options;
      this.deps.log.warn('word of an attached client ignored', { attemptId, why: error.message });
      return;
    }
    this.silentMs = 0;
    if (message.type === 'here') this.here(message);
    else if (message.type === 'leave') this.close();
    else if (message.type !== 'connect') this.channels.get(message.channel)?.receive(message);
  }

  private here({ inbox, input, size }: AttachedClientMessages['here']): void {
    if (!isInbox(inbox)) return;
    const isNew = this.inbox === undefined;
    this.inbox = inbox;
    if (isNew) this.start(input);
    if (size && this.size && (size.columns !== this.size.columns || size.rows !== this.size.rows)) {
      this.size = size;
      this.command?.resize(size);
    }
    this.say({ type: 'there', input: this.channels.has(INPUT_CHANNEL) ? 'open' : 'ended' });
    this.channels.get(INPUT_CHANNEL)?.tell();
    this.tellEnd();
  }

  private start(hasInput: boolean): void {
    const { attempts } = this.deps;
    const attempt = attempts.running(this.options.attemptId);
    if (attempt === undefined) {
      this.end = { failure: 'the task has ended' };
      return;
    }
    const outputs = {
      stdout: this.openOutput(OUTPUT_CHANNELS.stdout),
      stderr: this.openOutput(OUTPUT_CHANNELS.stderr),
    };
    this.command = attempts.execution.runInside(attempt, this.options.spec, {
      output: (stream, bytes) => outputs[stream].handlers.data(bytes),
      drained: () => this.channels.get(INPUT_CHANNEL)?.tell(),
      ended: (end) => {
        this.end = end;
        this.channels.delete(INPUT_CHANNEL);
        for (const output of Object.values(outputs)) output.handlers.ended();
      },
    });
    if (hasInput) this.open(INPUT_CHANNEL, 'in').pipe = this.command;
    else if (this.size === undefined) this.command.end();
  }

  private openOutput(number: number): ByteChannel {
    const channel = this.open(number, 'out');
    const resume = () => {
      if (this.full.delete(number) && this.full.size === 0) this.command?.resume();
    };
    const pause = () => {
      this.full.add(number);
      this.command?.pause();
    };
    channel.pipe = { ...IDLE_PIPE, pause, resume, destroy: resume };
    return channel;
  }

  private open(number: number, direction: 'in' | 'out'): ByteChannel {
    const channel = new ByteChannel({
      channel: number,
      direction,
      say: (message) => this.say(message),
      over: () => {
        this.channels.delete(number);
        this.tellEnd();
      },
    });
    this.channels.set(number, channel);
    return channel;
  }

  /** Only when the client has all output, and again at each of its words. */
  private tellEnd(): void {
    if (this.end !== undefined && this.channels.size === 0)
      this.say({ type: 'exited', ...this.end });
  }

  private look(): void {
    this.timer = this.deps.clock.after(ATTACHED_WORD_MS, () => this.look());
    this.silentMs += ATTACHED_WORD_MS;
    if (this.silentMs > ATTACHED_SILENCE_MS) this.close();
    else for (const channel of this.channels.values()) channel.look();
  }

  private say(message: AttachedAgentMessage): void {
    if (this.inbox !== undefined) this.deps.transport.publish(this.inbox, pack(message));
  }
}
