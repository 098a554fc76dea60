/** What masters and agents tell alike of their process and its machine. */
import { MesozooError } from '../../../protocol/core/errors.ts';
import { parseDurationMs } from '../../../protocol/mesos/durations.ts';
import type { HttpAnswer, HttpRequest, ProcessFacts } from '../../ports/actor.ts';
import { emptyAnswer, jsonAnswer, methodNotAllowed, textAnswer } from './answers.ts';
import type { Route } from './routes.ts';

/** `/system/stats.json` and `/logging/toggle`; with `metrics`, `/metrics/snapshot` too. */
export function processRoutes(
  own: ProcessFacts | undefined,
  metrics?: () => Record<string, number>,
): readonly Route[] {
  const route = (path: string, answer: (request: HttpRequest) => HttpAnswer): Route => ({
    path,
    isGlobal: true,
    handle: (request, reply) => reply(answer(request)),
  });
  const routes = [
    route('/system/stats.json', (request) => jsonAnswer(request, own?.system() ?? {})),
    route('/logging/toggle', (request) => toggle(own, request)),
  ];
  if (metrics === undefined) return routes;
  const snapshot = route('/metrics/snapshot', (request) => {
    checkTimeout(request);
    return jsonAnswer(request, { ...metrics(), ...systemMetrics(own) });
  });
  return [...routes, snapshot];
}

export function systemMetrics(own: ProcessFacts | undefined): Record<string, number> {
  const facts = Object.entries(own?.system() ?? {});
  return Object.fromEntries(
    facts.map(([name, value]) => [`system/${name.replace('avg_', '')}`, value]),
  );
}

/** Of `/metrics/snapshot`, where no figure is waited for. Throws BAD_REQUEST. */
export function checkTimeout({ query }: HttpRequest): void {
  const timeout = query.get('timeout');
  if (timeout !== undefined) durationMsOf(timeout, `Invalid timeout '${timeout}': `);
}

function toggle(own: ProcessFacts | undefined, { method, query }: HttpRequest): HttpAnswer {
  const [level, duration] = [query.get('level'), query.get('duration')];
  const refusal = (why: string) => textAnswer(400, `${why}.\n`);
  if ((level ?? duration) === undefined) return textAnswer(200, `${own?.verbosity() ?? 0}\n`);
  if (duration === undefined) return refusal("Expecting 'duration=value' in query");
  if (level === undefined) return refusal("Expecting 'level=value' in query");
  if (!/^[+-]?\d{1,9}$/.test(level)) return refusal(`Failed to convert '${level}' to number`);
  if (Number(level) < 0) return refusal(`Invalid level '${level}'`);
  const durationMs = durationMsOf(duration, '');
  // Mesos takes a GET, which a link in a mail makes too.
  if (method === 'POST') own?.setVerbosity(Number(level), durationMs);
  else if (Number(level) !== (own?.verbosity() ?? 0)) return methodNotAllowed(['POST'], method);
  return emptyAnswer(200);
}

function durationMsOf(text: string, prefix: string): number {
  try {
    return parseDurationMs(text);
  } catch (cause) {
    throw new MesozooError('BAD_REQUEST', `${prefix}${(cause as Error).message}.\n`, { cause });
  }
}
