/**
 * The variables with which a submitted task manages itself. They are derived for each process, so
 * the token is in no checkpoint, status or state.
 */

import { createHmac, timingSafeEqual } from 'node:crypto';
import {
  AGENT_ONLY_VARIABLE,
  AGENT_URL_VARIABLE,
  TASK_TOKEN_VARIABLE,
} from '#protocol/agents/task-relay.ts';
import { readKeyring } from '#protocol/auth/keyring.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { LaunchSpec } from '../../ports/processes.ts';
import type { HttpSettings } from '../../shared/http/server.ts';
import type { Attempt } from '../model/attempt.ts';
import type { AgentOptions } from '../model/options.ts';
import { getLimitMs } from './launch-spec.ts';

/** Leaves the spec of a framework's task unchanged. Times are seconds since 1970. */
export function withAttemptVariables(
  spec: LaunchSpec,
  attempt: Attempt | undefined,
  options: AgentOptions,
  nowMs: number,
): LaunchSpec {
  if (attempt === undefined || attempt.task?.info.task_id.value !== attempt.attemptId) return spec;
  const startMs = attempt.started?.atMs ?? nowMs;
  const limitMs = getLimitMs(attempt);
  const env: Record<string, string> = { ...spec.env, MESOZOO_START_TIME: formatSeconds(startMs) };
  if (limitMs !== undefined) env.MESOZOO_END_TIME = formatSeconds(startMs + limitMs);
  if (options.http !== undefined && (spec.container?.network ?? 'host') === 'host') {
    env[AGENT_URL_VARIABLE] = `http://${formatEndpoint(options.http)}`;
    env[TASK_TOKEN_VARIABLE] = deriveTaskToken(options, attempt.attemptId);
    if (options.joinedHost !== undefined) env[AGENT_ONLY_VARIABLE] = '1';
  }
  return { ...spec, env };
}

/** Returns the attempt for which this agent has issued the token, if any. */
export function verifyTaskToken(options: AgentOptions, token: string): AttemptId | undefined {
  const attemptId = token.slice(0, token.lastIndexOf('.')) as AttemptId;
  const [given, own] = [Buffer.from(token), Buffer.from(deriveTaskToken(options, attemptId))];
  return given.length === own.length && timingSafeEqual(given, own) ? attemptId : undefined;
}

/** Returns `host:port`, at which processes on this host reach the agent. */
export function formatEndpoint({ host, port }: HttpSettings): string {
  const own = host === '0.0.0.0' || host === '::' ? '127.0.0.1' : host;
  return `${own.includes(':') ? `[${own}]` : own}:${port}`;
}

function deriveTaskToken({ executorSecret, digest }: AgentOptions, attemptId: AttemptId): string {
  const hmac = createHmac('sha256', executorSecret ?? readKeyring(digest).current);
  return `${attemptId}.${hmac.update(`task ${attemptId}`).digest('hex')}`;
}

function formatSeconds(atMs: number): string {
  return String(Math.floor(atMs / 1000));
}
