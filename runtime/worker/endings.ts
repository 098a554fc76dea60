/** Turns what a function has returned or thrown into the end of its call. */

import { inspect, types } from 'node:util';
import type { CallEnding } from '#actors/worker/call-worker.ts';
import { limits } from '#protocol/core/limits.ts';
import { toExactJson } from '#protocol/tasks/calls/exact-json.ts';
import {
  readRetryRequest,
  type ValidationIssue,
} from '#protocol/tasks/calls/function-definition.ts';
import type { CallError } from '#protocol/tasks/calls/worker-messages.ts';

const ISSUES_SHOWN = 10;
const CAUSES_SHOWN = 3;

export function describeReturn(value: unknown): CallEnding {
  try {
    const result = toExactJson(value, 'the result', limits.callResultBytes);
    return result === undefined ? { outcome: 'finished' } : { outcome: 'finished', result };
  } catch (thrown) {
    // The work is done, so another attempt would repeat it.
    const { name, message } = toCallError(thrown);
    return { outcome: 'failed', error: { name, message }, isPermanent: true };
  }
}

export function describeThrow(thrown: unknown): CallEnding {
  const retry = readRetryRequest(thrown);
  return {
    outcome: 'failed',
    error: toCallError(thrown),
    ...(retry === false && { isPermanent: true }),
    ...(typeof retry === 'number' && {
      retryAfterMs: Math.min(retry, limits.retryDelaySeconds) * 1000,
    }),
  };
}

export function describeInvalidInput(issues: readonly ValidationIssue[]): CallEnding {
  const lines = issues.slice(0, ISSUES_SHOWN).map(({ path = [], message }) => {
    const keys = Array.from(path, (step) => String(typeof step === 'object' ? step.key : step));
    return `${['input', ...keys].join('.')}: ${message}`;
  });
  const error = { name: 'InvalidInputError', message: cut(lines.join('; ')) };
  return { outcome: 'failed', error, isPermanent: true };
}

function toCallError(thrown: unknown): CallError {
  if (!isError(thrown)) return { name: 'Error', message: cut(toText(thrown)) };
  const stacks = [toText(thrown.stack ?? '')];
  // A failed `fetch`, for one, has its reason only in its cause.
  for (let { cause } = thrown; cause !== undefined && stacks.length <= CAUSES_SHOWN;) {
    stacks.push(toText(isError(cause) ? cause.stack : cause));
    cause = isError(cause) ? cause.cause : undefined;
  }
  return {
    name: cut(toText(thrown.name), limits.callErrorNameCharacters),
    message: cut(toText(thrown.message)),
    stack: cut(stacks.join('\nCaused by: ')),
  };
}

function isError(value: unknown): value is Error {
  return value instanceof Error || types.isNativeError(value);
}

function toText(value: unknown): string {
  return typeof value === 'string' ? value : inspect(value);
}

function cut(text: string, charactersMax: number = limits.callErrorCharacters): string {
  const kept = text.length > charactersMax ? `${text.slice(0, charactersMax - 1)}…` : text;
  return kept.toWellFormed();
}
