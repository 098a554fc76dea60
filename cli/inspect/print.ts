/** `mesozoo inspect [ACTOR]`: prints one line per event until Ctrl-C. */
import type { InspectionTarget } from '#protocol/cluster/inspection-api.ts';
import {
  type CreateSource,
  InspectionListener,
  type SourceHandlers,
} from '#runtime/inspection/listener.ts';
import { type Context, waitForInterrupt } from '../core/context.ts';
import { signalToExitCode } from '../core/exit-codes.ts';
import { sanitize } from '../format/sanitize.ts';
import { InspectionFormatter } from './formatter.ts';

export async function printEvents(
  context: Context,
  selected: InspectionTarget | undefined,
  full: boolean,
  createSource?: CreateSource,
): Promise<number> {
  const { ports, cluster, subjects } = context.connection;
  const formatter = new InspectionFormatter(context.coloured);
  const { kind, id } = selected ?? {};
  const subject =
    kind !== undefined && id !== undefined ? subjects.inspect(kind, id) : subjects.inspectAll(kind);
  const handlers: SourceHandlers = {
    onEvent: (event) => {
      if (context.json) {
        context.printJson(event, 'line');
        return;
      }
      // An idle quorum changes its quiescence state several times a second, which would bury the rest.
      if (kind === undefined && event.sessionId.startsWith('quiescence.')) return;
      const line = formatter.line(event);
      if (line !== undefined) context.print(`${line}\n`);
    },
    onErrorChange: (message) => {
      if (message !== undefined) context.report(`mesozoo: ${sanitize(message)}`);
    },
  };
  const listener =
    createSource?.(handlers) ??
    new InspectionListener({ ...ports, cluster, subjects: [subject], ...handlers });
  listener.watch([{ kind, id, detail: full ? 'full' : 'list' }]);
  const signal = await waitForInterrupt(context);
  listener.end();
  return signalToExitCode(signal);
}
