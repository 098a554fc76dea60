/** Chooses the stdin of a new task: the piped input of this process, a terminal, or nothing. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { Context } from '../../core/context.ts';

/** The terminal size of a task that is submitted detached. */
const DEFAULT_TERMINAL_SIZE = { columns: 80, rows: 24 };

/** Throws BAD_ARGUMENT if --pty is set and this process has no terminal. */
export function withInput(
  context: Context,
  request: SubmitInput,
  options: { readonly pty?: boolean; readonly detach?: boolean },
): SubmitInput {
  const { piped, env } = context;
  if (options.pty === true) {
    // Read only here, because accessing `terminal` opens stdin.
    const { terminal } = context;
    if (terminal === undefined && options.detach !== true)
      throw new MesozooError(
        'BAD_ARGUMENT',
        '--pty requires a terminal on stdin and stdout; or add --detach and connect later with mesozoo attach',
      );
    const { TERM = 'xterm-256color' } = env;
    return {
      ...request,
      terminal: terminal?.size() ?? DEFAULT_TERMINAL_SIZE,
      env: { TERM, ...request.env },
    };
  }
  // A detached submit cannot forward stdin. It must not consume it either, or `while read …; do`
  // loops would break.
  const forwardsStdin = request.array === undefined && options.detach !== true;
  if (piped === undefined || !forwardsStdin) return request;
  if (request.revocable !== true) return { ...request, stdin: 'stream' };
  context.report('mesozoo: a revocable task gets no piped input, because it may run again');
  return request;
}
