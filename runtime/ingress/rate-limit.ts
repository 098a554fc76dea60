/** Reads a CA's refusal for a rate limit from the error that Caddy has logged. */
import { limits } from '#protocol/core/limits.ts';

const REFUSAL = /urn:ietf:params:acme:error:rateLimited\W*(.*?)(?: \(ca=\S+\))?$/s;
/** Let's Encrypt writes `2025-01-02 03:04:05 UTC`, and older servers `2025-01-02T03:04:05Z`. */
const RETRY_TIME = /retry after (\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)(?: UTC|Z)/i;
const LINK = /https:\/\/[\w.~%/:?=&#+-]*[\w/=-]/;

export interface RateLimit {
  /** The CA's own words. */
  readonly text: string;
  /** By the wall clock. */
  readonly retryAtMs?: number;
  /** A refusal without an end has paused the name, until somebody opens this page. */
  readonly resumeUrl?: string;
}

export function findRateLimit(error: string): RateLimit | undefined {
  const text = REFUSAL.exec(error)?.[1];
  if (text === undefined) return undefined;
  const [, date, time] = RETRY_TIME.exec(text) ?? [];
  const retryAtMs = Date.parse(`${date}T${time}Z`);
  if (retryAtMs > 0) return { text, retryAtMs };
  const link = LINK.exec(text)?.[0];
  if (link === undefined || link.length > limits.ingressLinkLength) return { text };
  return { text: text.replace(link, '...'), resumeUrl: link };
}
