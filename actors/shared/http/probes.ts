/** The responses of `/health` and `/ready`. They need no password, so they carry only codes. */
import type { HealthProblem } from '#protocol/cluster/health.ts';
import type { HttpResponse } from '../../ports/actor.ts';
import { emptyResponse } from './responses.ts';

export type ProbeProblem = Pick<HealthProblem, 'status' | 'code'>;

export interface Probes {
  /** Returns why this process cannot serve, or undefined if it can. Sends no message. */
  findOutage(): ProbeProblem['code'] | undefined;
  /** Calls `done`, now or later, with the problems elsewhere. Called only without an outage. */
  findProblems?(done: (problems: readonly ProbeProblem[]) => void): void;
}

export const PROBE_PATHS: readonly string[] = ['/health', '/ready'];

export function answerProbe(
  path: string,
  probes: Probes,
  reply: (response: HttpResponse) => void,
): void {
  const code = probes.findOutage();
  if (code !== undefined) reply(toResponse([{ status: 'unavailable', code }]));
  else if (path === '/ready' || probes.findProblems === undefined) reply(toResponse([]));
  else probes.findProblems((problems) => reply(toResponse(problems)));
}

function toResponse(problems: readonly ProbeProblem[]): HttpResponse {
  // Mesos' response.
  if (problems.length === 0) return emptyResponse(200);
  const isUnavailable = problems.some(({ status }) => status === 'unavailable');
  const body = {
    status: isUnavailable ? 'unavailable' : 'degraded',
    problems: [...new Set(problems.map(({ code }) => code))],
  };
  return {
    status: isUnavailable ? 503 : 200,
    contentType: 'application/json',
    body: `${JSON.stringify(body)}\n`,
  };
}
