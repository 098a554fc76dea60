/**
 * Runs users' commands inside attempts (`mz.task.exec`), after the master has authorized them. The
 * output is either buffered and returned at the exit, or streamed to a client (streamed-exec.ts).
 */

import type { AgentMessages, MasterMessages } from '#protocol/agents/messages.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { limits } from '#protocol/core/limits.ts';
import type { ExecHandlers, ExecProcess, ExecSpec } from '../../ports/exec.ts';
import { countEntries, type Holder, SharedLimit } from '../../shared/auth/shared-limit.ts';
import type { Attempt } from '../model/attempt.ts';
import { toSessionUser } from './exec-sessions.ts';
import { StreamedExec, type StreamedExecDeps } from './streamed-exec.ts';

/** For deduplication. A duplicate message follows its original closely. */
const REQUESTS_REMEMBERED = 1024;
const refusal = { code: 'TOO_MANY_REQUESTS', remedy: 'end some of them' } as const;
const openLimit = new SharedLimit({
  what: 'exec commands on this agent',
  limit: limits.execsPerAgent,
  ...refusal,
});
const streamedLimit = new SharedLimit({
  what: 'streamed exec commands on this agent',
  limit: limits.streamedExecsPerAgent,
  ...refusal,
});
const countByUser = (commands: ReadonlyMap<object, string>) =>
  countEntries(commands, (name) => name);

type ExecMessage = MasterMessages['exec'];
type Reply = (reply: Omit<AgentMessages['executed'], 'type' | 'agentId' | 'requestId'>) => void;

export class ExecManager {
  private readonly deps: StreamedExecDeps;
  /** Both name the user who has started each command: the task's owner or an operator. */
  private readonly open = new Map<{ destroy(): void }, string>();
  private readonly streamed = new Map<StreamedExec, string>();
  private readonly seen: string[] = [];

  constructor(deps: StreamedExecDeps) {
    this.deps = deps;
  }

  /** Runs the command at most once, even if the message is repeated. */
  run(message: ExecMessage, reply: Reply): void {
    const { attempts } = this.deps;
    const { attemptId, epoch, requestId, buffered } = message;
    const key = `${epoch} ${requestId}`;
    if (this.seen.includes(key)) return;
    if (this.seen.push(key) > REQUESTS_REMEMBERED) this.seen.shift();
    const attempt = attempts.running(attemptId);
    const holder = getHolder(message);
    const tooMany = buffered
      ? openLimit.findRefusal(countByUser(this.open), holder)
      : streamedLimit.findRefusal(countByUser(this.streamed), holder);
    // An empty reply tells the master that the attempt has not started yet, or has ended.
    if (attempt === undefined) reply({});
    else if (tooMany !== undefined) reply({ failure: tooMany.message });
    else if (buffered === undefined) this.stream(attempt, message, reply);
    else this.runBuffered(attempt, message, buffered, reply);
  }

  /**
   * Starts a command in a running attempt, for the NATS or the HTTP API. Throws TOO_MANY_REQUESTS.
   */
  start(attempt: Attempt, holder: Holder, spec: ExecSpec, handlers: ExecHandlers): ExecProcess {
    const { attempts, log } = this.deps;
    openLimit.require(countByUser(this.open), holder);
    log.info('exec started', { attemptId: attempt.attemptId, program: spec.argv[0] });
    const command = attempts.runner.execInTask(attempt, spec, {
      ...handlers,
      ended: (end) => {
        this.open.delete(command);
        handlers.ended(end);
      },
    });
    this.open.set(command, holder.name);
    return command;
  }

  stop(): void {
    for (const exec of [...this.open.keys(), ...this.streamed.keys()]) exec.destroy();
  }

  private stream(attempt: Attempt, message: ExecMessage, reply: Reply): void {
    const { attemptId, argv, env, terminal } = message;
    this.deps.log.info('exec started', { attemptId, program: argv[0] });
    const exec: StreamedExec = new StreamedExec(this.deps, {
      attemptId,
      user: toSessionUser(message.user, attempt.task?.owner),
      spec: { argv, env, terminal },
      onClosed: () => this.streamed.delete(exec),
    });
    this.streamed.set(exec, getHolder(message).name);
    reply({ token: exec.session.token });
  }

  private runBuffered(
    attempt: Attempt,
    message: ExecMessage,
    { stdin, timeoutMs }: NonNullable<ExecMessage['buffered']>,
    reply: Reply,
  ): void {
    const { clock, execSessions } = this.deps;
    const { argv, env } = message;
    const kept = { stdout: Buffer.alloc(0), stderr: Buffer.alloc(0) };
    const flags = { truncated: false, timedOut: false };
    const timer = clock.after(timeoutMs, () => {
      flags.timedOut = true;
      command.destroy();
    });
    let revocation: string | undefined;
    const user = toSessionUser(message.user, attempt.task?.owner);
    const endSession = execSessions.begin(user, (reason) => {
      revocation = `${reason}, which ends the command`;
      command.destroy();
    });
    const command = this.start(
      attempt,
      getHolder(message),
      { argv, env },
      {
        output: (stream, bytes) => {
          const freeBytes = limits.execOutputBytes - kept[stream].length;
          if (bytes.length > freeBytes) flags.truncated = true;
          if (freeBytes > 0)
            kept[stream] = Buffer.concat([kept[stream], bytes.subarray(0, freeBytes)]);
        },
        drained: () => undefined,
        ended: (end) => {
          timer.cancel();
          endSession();
          const failure = revocation ?? ('failure' in end ? end.failure : undefined);
          const texts = { stdout: kept.stdout.toString(), stderr: kept.stderr.toString() };
          reply(
            'failure' in end || failure !== undefined
              ? { failure }
              : { result: { ...end, ...texts, ...flags } },
          );
        },
      },
    );
    if (stdin !== '') command.write(Buffer.from(stdin));
    command.end();
  }
}

/** `user` is absent for `local`. */
function getHolder({ user, allowance }: ExecMessage): Holder {
  return { name: user?.name ?? LOCAL_USER, allowance };
}
