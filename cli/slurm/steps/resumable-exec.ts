/**
 * The exec commands through which srun reaches a node. They outlive agents and any silence of srun,
 * so a small shell waits beside srun, and has them killed if srun is
 * (docs/design/agents.md#exec-commands-and-checks).
 */
import { spawn } from 'node:child_process';
import type { Writable } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import { type ErrorCode, isTransient, MesozooError } from '#protocol/core/errors.ts';
import { readRandomBytes } from '#runtime/basics/entropy.ts';
import { NoConnectionError } from '#runtime/nats/client-connection.ts';
import { Attachment } from '../../tasks/attached/attachment.ts';
import type { ExecTarget, StreamRequest } from '../../tasks/attached/exec-client.ts';
import { commandsDirectory, requestTask, type SlurmContext } from '../command.ts';

/** Longer than a job waits by default for an agent that restarts. */
export const OUTAGE_TIMEOUT_MS = 900_000;
const NOTICE_MS = 10_000;
const RETRY_MS_MIN = 10;
const RETRY_MS_MAX = 1_000;
/**
 * The job's agent is away or does not know the job yet, or (AUTH_FAILED) this host's supervisor is
 * not running, and only that gives us a login.
 */
const OUTAGE_CODES: readonly ErrorCode[] = ['NO_AGENT', 'NO_OUTPUT', 'NOT_RUNNING', 'AUTH_FAILED'];
/**
 * The shell reads a line for each command until its stdin closes. After a normal exit, srun has
 * killed the shell by then. So the last line runs only if srun itself was killed.
 */
const AWAIT_SRUN = `trap '' HUP INT QUIT USR1 USR2 ALRM XCPU
while read -r command; do set -- "$@" "$command"; done; exec "$0" --kill-commands "$@"`;

let cleaner: Writable | undefined;

/** Repeats `action` while NATS, the leader or the job's agent is away, or the sandbox's disk is full. */
export async function waitOutOutage<Result>(
  call: SlurmContext,
  action: () => Promise<Result>,
): Promise<Result> {
  let hasReported = false;
  for (const startedMs = performance.now(); ; await pauseBeforeRetry(startedMs))
    try {
      return await action();
    } catch (error) {
      const waitedMs = performance.now() - startedMs;
      if (!isOutage(error) || waitedMs > OUTAGE_TIMEOUT_MS) throw error;
      if (hasReported || waitedMs < NOTICE_MS) continue;
      call.report(`still trying: ${error.message}`);
      hasReported = true;
    }
}

function isOutage(error: unknown): error is Error {
  if (error instanceof MesozooError) return isTransient(error) || OUTAGE_CODES.includes(error.code);
  return error instanceof NoConnectionError || (error as NodeJS.ErrnoException).code === 'ENOSPC';
}

/** A node is usually only milliseconds late, so the delay grows with the time waited. */
export function pauseBeforeRetry(startedMs: number): Promise<void> {
  return pause(Math.min(RETRY_MS_MIN + (performance.now() - startedMs) / 10, RETRY_MS_MAX));
}

/** The command starts when a client attaches to the result. */
export async function requestResumableExec(
  call: SlurmContext,
  request: StreamRequest,
): Promise<ExecTarget> {
  const target = await waitOutOutage(call, () => requestTask(call, 'task.exec', request));
  const id = Buffer.from(readRandomBytes(16)).toString('hex');
  cleaner ??= startCleaner(call);
  cleaner.write(`${id} ${request.taskId} ${request.rank ?? 0}\n`);
  return { ...(target as ExecTarget), resumable: { id, request } };
}

function startCleaner({ platform, clusterVariables }: SlurmContext): Writable {
  const shell = spawn('/bin/sh', ['-c', AWAIT_SRUN, `${commandsDirectory}/srun`], {
    env: { ...platform.env, ...clusterVariables },
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  });
  // Without the shell, the commands of a killed srun end with their job.
  shell.on('error', () => undefined).unref();
  process.on('exit', () => shell.kill('SIGKILL'));
  return shell.stdin.on('error', () => undefined);
}

/** `srun --kill-commands`: resumes the command of each line above, and leaves it. */
export async function killCommands(call: SlurmContext, lines: readonly string[]): Promise<number> {
  const connection = await call.connect();
  const kill = async (line: string) => {
    const [id, taskId, rank] = line.split(' ') as [string, string, string];
    const request = { taskId, rank: Number(rank), argv: ['true'], stream: true };
    const target = await connection.call('task.exec', request, { idempotent: true });
    const resumption = { id, stdin: 0, stdout: 0, stderr: 0 };
    new Attachment(connection, target as ExecTarget, { resumption, input: true }).close();
  };
  await Promise.allSettled(lines.map(kill));
  return 0;
}
