/** Stores the open charts in the URL hash, so that a reload or a shared link restores them. */
import { watchedMax } from './inspector-protocol.ts';

/** Returns at most as many session ids as the server will watch. */
export function parseOpenCharts(hash: string): readonly string[] {
  const open = new URLSearchParams(hash.replace(/^#/, '')).get('open');
  if (open === null) return [];
  const sessionIds = open.split(',').flatMap((encoded) => {
    const sessionId = decode(encoded);
    return sessionId === undefined || sessionId === '' ? [] : [sessionId];
  });
  return [...new Set(sessionIds)].slice(0, watchedMax);
}

export function formatOpenCharts(open: readonly string[]): string {
  return open.length === 0
    ? ''
    : `#open=${open.map((id) => encodeURIComponent(encodeURIComponent(id))).join(',')}`;
}

/** Ids may contain commas and percent signs, so each is encoded twice. */
function decode(encoded: string): string | undefined {
  try {
    return decodeURIComponent(encoded);
  } catch {
    // Skip a malformed id and keep the others.
    return undefined;
  }
}
