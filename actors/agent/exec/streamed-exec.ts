/**
 * An exec command with its one attached client (protocol/agents/attachment.ts). The command starts
 * at the client's first heartbeat, and is killed when the client leaves or times out.
 */
import {
  ATTACH_HEARTBEAT_MS,
  ATTACH_TIMEOUT_MS,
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
import { type ExecExit, type ExecProcess, type ExecSpec, NULL_PIPE } from '../../ports/exec.ts';
import { ByteChannel } from '../../shared/byte-channel.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';

export interface StreamedExecDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly agentId: string;
  readonly attempts: Pick<AttemptManager, 'running' | 'runner'>;
}

interface Options {
  readonly attemptId: AttemptId;
  readonly token: string;
  readonly spec: ExecSpec;
  over(): void;
}

export class StreamedExec {
  private readonly deps: StreamedExecDeps;
  private readonly options: Options;
  private readonly subscription: Subscription;
  /** The open channels. */
  private readonly channels = new Map<number, ByteChannel>();
  /** The output channels whose window is full. */
  private readonly full = new Set<number>();
  private command: ExecProcess | undefined;
  private end: ExecExit | undefined;
  private inbox: string | undefined;
  private size: ExecSpec['terminal'];
  private silentMs = 0;
  private interrupts = 0;
  private timer: Timer;

  constructor(deps: StreamedExecDeps, options: Options) {
    this.deps = deps;
    this.options = options;
    this.size = options.spec.terminal;
    const subject = deps.subjects.taskAt(deps.agentId, options.token);
    this.subscription = deps.transport.subscribe(subject, ({ payload }) => this.receive(payload));
    this.timer = deps.clock.after(ATTACH_HEARTBEAT_MS, () => this.poll());
  }

  /** Kills the command and sends `failure` to the client. */
  destroy(failure = 'the agent was stopped, and has ended the command'): void {
    this.send({ type: 'exited', failure });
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
      this.deps.log.warn('ignoring invalid message from attached client', {
        attemptId,
        reason: error.message,
      });
      return;
    }
    this.silentMs = 0;
    if (message.type === 'clientHeartbeat') this.onHeartbeat(message);
    else if (message.type === 'leave') this.close();
    else if (message.type !== 'connect') this.channels.get(message.channel)?.receive(message);
  }

  private onHeartbeat({
    inbox,
    input,
    size,
    interrupts,
  }: AttachedClientMessages['clientHeartbeat']): void {
    if (!isInbox(inbox)) return;
    const isNew = this.inbox === undefined;
    this.inbox = inbox;
    if (isNew) this.start(input);
    if (interrupts > this.interrupts) this.command?.signal('SIGINT');
    this.interrupts = Math.max(this.interrupts, interrupts);
    if (size && this.size && (size.columns !== this.size.columns || size.rows !== this.size.rows)) {
      this.size = size;
      this.command?.resize(size);
    }
    this.send({
      type: 'agentHeartbeat',
      input: this.channels.has(INPUT_CHANNEL) ? 'open' : 'ended',
    });
    this.channels.get(INPUT_CHANNEL)?.sendAck();
    this.sendExit();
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
    this.command = attempts.runner.execInTask(attempt, this.options.spec, {
      output: (stream, bytes) => outputs[stream].handlers.data(bytes),
      drained: () => this.channels.get(INPUT_CHANNEL)?.sendAck(),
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
    channel.pipe = { ...NULL_PIPE, pause, resume, destroy: resume };
    return channel;
  }

  private open(number: number, direction: 'in' | 'out'): ByteChannel {
    const channel = new ByteChannel({
      channel: number,
      direction,
      sendMessage: (message) => this.send(message),
      onClose: () => {
        this.channels.delete(number);
        this.sendExit();
      },
    });
    this.channels.set(number, channel);
    return channel;
  }

  /** Sends the exit status once the client has all output, and again at each heartbeat. */
  private sendExit(): void {
    if (this.end !== undefined && this.channels.size === 0)
      this.send({ type: 'exited', ...this.end });
  }

  private poll(): void {
    this.timer = this.deps.clock.after(ATTACH_HEARTBEAT_MS, () => this.poll());
    this.silentMs += ATTACH_HEARTBEAT_MS;
    if (this.silentMs > ATTACH_TIMEOUT_MS) this.close();
    else for (const channel of this.channels.values()) channel.tick();
  }

  private send(message: AttachedAgentMessage): void {
    if (this.inbox !== undefined) this.deps.transport.publish(this.inbox, pack(message));
  }
}
