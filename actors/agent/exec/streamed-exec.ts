/**
 * An exec command with its one attached client. The command starts at the client's first heartbeat,
 * and is killed when the session ends, unless it is resumable.
 */
import { INPUT_CHANNEL, OUTPUT_CHANNELS } from '#protocol/agents/attachment.ts';
import type { SessionUser } from '#protocol/auth/user-api.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { type ExecExit, type ExecProcess, type ExecSpec, NULL_PIPE } from '../../ports/exec.ts';
import type { ByteChannel } from '../../shared/byte-channel.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import { AttachSession, type AttachSessionDeps } from './attach-session.ts';

export interface StreamedExecDeps extends AttachSessionDeps {
  readonly attempts: Pick<AttemptManager, 'running' | 'runner'>;
}

interface Options {
  readonly attemptId: AttemptId;
  readonly user: SessionUser;
  readonly spec: ExecSpec;
  onClosed(): void;
}

export class StreamedExec {
  readonly session: AttachSession;
  /** The output channels whose window is full. */
  private readonly full = new Set<number>();
  /** Undefined before the first heartbeat, and if the task had ended by then. */
  private command: ExecProcess | undefined;
  private end: ExecExit | undefined;
  private isResumable = false;

  constructor(deps: StreamedExecDeps, { attemptId, user, spec, onClosed }: Options) {
    this.session = new AttachSession(deps, attemptId, user, {
      heartbeat: ({ input: wantsInput, resumption }, isFirst) => {
        if (isFirst) this.start(deps, { ...spec, resumption }, wantsInput);
        const input = this.session.channels.get(INPUT_CHANNEL);
        this.session.send({
          type: 'agentHeartbeat',
          input: input ? 'open' : 'ended',
          ...(this.isResumable && { isResumable: true }),
        });
        input?.sendAck();
        this.sendExit();
      },
      signal: (signal) => this.command?.signal(signal),
      resize: (size) => spec.terminal && this.command?.resize(size),
      revoked: (reason) =>
        this.session.send({ type: 'exited', failure: `${reason}, which ends the command` }),
      closed: (mayReturn) => {
        // The client has timed out, or the agent is stopping. A resumable command then waits under
        // its wrapper process, and the client continues it in a new session.
        if (mayReturn && this.isResumable) this.command!.detach!();
        else this.command?.destroy();
        onClosed();
      },
    });
    this.session.size = spec.terminal;
  }

  destroy(): void {
    const reason = 'the agent was stopped';
    if (this.isResumable) this.session.send({ type: 'revoked', reason });
    else this.session.send({ type: 'exited', failure: `${reason}, and has ended the command` });
    this.session.close(true);
  }

  private start({ attempts }: StreamedExecDeps, spec: ExecSpec, hasInput: boolean): void {
    const { session } = this;
    const attempt = attempts.running(session.attemptId);
    // The task has ended between the master's request and the client's first heartbeat.
    if (attempt === undefined) {
      this.end = { failure: 'the task has ended' };
      return;
    }
    const outputs = {
      stdout: this.openOutput(OUTPUT_CHANNELS.stdout),
      stderr: this.openOutput(OUTPUT_CHANNELS.stderr),
    };
    this.command = attempts.runner.execInTask(attempt, spec, {
      output: (stream, bytes) => outputs[stream].handlers.data(bytes),
      drained: () => session.channels.get(INPUT_CHANNEL)?.handlers.drained(),
      ended: (end) => {
        this.end = end;
        session.channels.delete(INPUT_CHANNEL);
        for (const output of Object.values(outputs)) output.handlers.ended();
      },
    });
    this.isResumable = spec.resumption !== undefined && this.command.detach !== undefined;
    if (hasInput)
      session.openChannel(INPUT_CHANNEL, 'in', () => this.sendExit()).pipe = this.command;
    // The client sends no input. A terminal stays open, because its end of input would be Ctrl-D.
    else if (spec.terminal === undefined) this.command.end();
  }

  private openOutput(number: number): ByteChannel {
    const channel = this.session.openChannel(number, 'out', () => this.sendExit());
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

  /** Sends the exit status once the client has all output, and again at each heartbeat. */
  private sendExit(): void {
    if (this.end !== undefined && this.session.channels.size === 0)
      this.session.send({ type: 'exited', ...this.end });
  }
}
