/**
 * The client side of an exec session: connects the remote command's stdin, stdout and stderr to
 * this process.
 */

import type { ExecEnd, TerminalSize } from '#protocol/agents/attachment.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Context } from '../../core/context.ts';
import { signalToExitCode } from '../../core/exit-codes.ts';
import { withEscape } from './escape.ts';
import { ExecClient, type ExecTarget, type StreamRequest } from './exec-client.ts';

/** How long to wait for the task to start, so that `exec` can directly follow `submit --detach`. */
const START_TIMEOUT_MS = 5000;
const RETRY_MS = 100;

interface ExecSessionOptions {
  readonly interactive: boolean;
  /** Set if the command runs in a terminal. */
  readonly size: TerminalSize | undefined;
  /** The first Ctrl-C or SIGTERM sends SIGINT to the command, instead of disconnecting. */
  readonly forwardsInterrupt?: boolean;
}

/** Resolves when the command exits. Disconnecting early kills the command. */
export async function runExecSession(
  context: Context,
  target: ExecTarget,
  { interactive, size, forwardsInterrupt = false }: ExecSessionOptions,
): Promise<ExecEnd> {
  const { promise: ended, resolve: end } = Promise.withResolvers<ExecEnd>();
  const disconnect = (signal = 'SIGINT') => end({ exitCode: signalToExitCode(signal) });
  const terminal = size && context.terminal;
  const openSource = () =>
    terminal
      ? withEscape(terminal.input('raw'), disconnect)
      : (context.piped ?? context.terminal?.input('lines'));
  const source = interactive ? openSource() : undefined;
  const client = new ExecClient(context.connection, target, {
    stdin: source,
    stdout: context.json ? context.stderr : context.stdout,
    stderr: context.stderr,
    size,
    ended: end,
  });
  let interrupts = 0;
  const listeners = [
    source,
    context.onInterrupt((signal) =>
      forwardsInterrupt && ++interrupts === 1 ? client.interrupt() : disconnect(signal),
    ),
    context.onOutputClosed(() => client.close()),
    terminal?.onResize(() => client.resize(terminal.size())),
  ];
  return ended.finally(() => {
    client.close();
    for (const listener of listeners) listener?.stop();
  });
}

/** Requests a streamed exec command. Rejects with MesozooError. */
export async function requestExec(
  { connection }: Context,
  request: StreamRequest,
): Promise<ExecTarget> {
  const { clock } = connection.ports;
  const untilMs = clock.monotonicMs() + START_TIMEOUT_MS;
  for (;;) {
    try {
      return (await connection.call('task.exec', request)) as ExecTarget;
    } catch (error) {
      const isEarly = error instanceof MesozooError && error.code === 'NOT_RUNNING';
      if (!isEarly || clock.monotonicMs() > untilMs) throw error;
    }
    await new Promise<void>((resolve) => clock.after(RETRY_MS, resolve));
  }
}
