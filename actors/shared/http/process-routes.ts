/** The routes through which masters and agents report on their process and host. */
import { MesozooError } from '#protocol/core/errors.ts';
import { parseDurationMs } from '#protocol/mesos/durations.ts';
import type { HttpRequest, HttpResponse, ProcessInfo } from '../../ports/actor.ts';
import { emptyResponse, jsonResponse, methodNotAllowed, textResponse } from './responses.ts';
import type { Route } from './routes.ts';

/** `/system/stats.json` and `/logging/toggle`; with `metrics`, `/metrics/snapshot` too. */
export function processRoutes(
  processInfo: ProcessInfo | undefined,
  metrics?: () => Record<string, number>,
): readonly Route[] {
  const route = (path: string, answer: (request: HttpRequest) => HttpResponse): Route => ({
    path,
    isGlobal: true,
    handle: (request, reply) => reply(answer(request)),
  });
  const routes = [
    route('/system/stats.json', (request) => jsonResponse(request, processInfo?.system() ?? {})),
    route('/logging/toggle', (request) => toggle(processInfo, request)),
  ];
  if (metrics === undefined) return routes;
  const snapshot = route('/metrics/snapshot', (request) => {
    checkTimeout(request);
    return jsonResponse(request, { ...metrics(), ...systemMetrics(processInfo) });
  });
  return [...routes, snapshot];
}

export function systemMetrics(processInfo: ProcessInfo | undefined): Record<string, number> {
  const facts = Object.entries(processInfo?.system() ?? {});
  return Object.fromEntries(
    facts.map(([name, value]) => [`system/${name.replace('avg_', '')}`, value]),
  );
}

/**
 * Validates the `timeout` parameter of `/metrics/snapshot`, which has no other effect. Throws
 * BAD_REQUEST.
 */
export function checkTimeout({ query }: HttpRequest): void {
  const timeout = query.get('timeout');
  if (timeout !== undefined) parseDurationParameter(timeout, `Invalid timeout '${timeout}': `);
}

function toggle(
  processInfo: ProcessInfo | undefined,
  { method, query }: HttpRequest,
): HttpResponse {
  const [level, duration] = [query.get('level'), query.get('duration')];
  const badRequest = (reason: string) => textResponse(400, `${reason}.\n`);
  if ((level ?? duration) === undefined)
    return textResponse(200, `${processInfo?.verbosity() ?? 0}\n`);
  if (duration === undefined) return badRequest("Expecting 'duration=value' in query");
  if (level === undefined) return badRequest("Expecting 'level=value' in query");
  if (!/^[+-]?\d{1,9}$/.test(level)) return badRequest(`Failed to convert '${level}' to number`);
  if (Number(level) < 0) return badRequest(`Invalid level '${level}'`);
  const durationMs = parseDurationParameter(duration, '');
  // Mesos also accepts GET, but then a link in an email could change the level.
  if (method === 'POST') processInfo?.setVerbosity(Number(level), durationMs);
  else if (Number(level) !== (processInfo?.verbosity() ?? 0))
    return methodNotAllowed(['POST'], method);
  return emptyResponse(200);
}

function parseDurationParameter(text: string, prefix: string): number {
  try {
    return parseDurationMs(text);
  } catch (cause) {
    throw new MesozooError('BAD_REQUEST', `${prefix}${(cause as Error).message}.\n`, { cause });
  }
}
