/** What a new task is to read, as it is submitted: what is piped in here, a terminal, or nothing. */
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { SubmitInput } from '../../../protocol/tasks/task-request.ts';
import type { Context } from '../../core/context.ts';

/** Of a terminal that nobody looks at yet. */
const USUAL_SIZE = { columns: 80, rows: 24 };

/** Throws BAD_ARGUMENT where a terminal is wanted and there is none. */
export function withInput(
  context: Context,
  request: SubmitInput,
  options: { readonly pty?: boolean; readonly detach?: boolean },
): SubmitInput {
  const { piped, env } = context;
  if (options.pty === true) {
    // Only here: to ask for it opens the standard input.
    const { terminal } = context;
    if (terminal === undefined && options.detach !== true)
      throw new MesozooError(
        'BAD_ARGUMENT',
        '--pty: input and output are no terminal here; with --detach the task waits for mesozoo attach',
      );
    const { TERM = 'xterm-256color' } = env;
    return {
      ...request,
      terminal: terminal?.size() ?? USUAL_SIZE,
      env: { TERM, ...request.env },
    };
  }
  // Whoever does not stay has nobody to send it: it is not read either, `while read …; do` loops go on with it.
  const isRead = request.array === undefined && options.detach !== true;
  if (piped === undefined || !isRead) return request;
  return { ...request, stdin: 'stream' };
}
