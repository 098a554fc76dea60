/**
 * Stores the open charts and the displayed moment in the URL hash, so that a reload, Back or a
 * shared link restores them.
 */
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

/** Arrival numbers differ between pages, so a step is addressed by its place in its millisecond. */
export interface MomentAddress {
  readonly at: number;
  /** How many of the open charts' steps in that millisecond have happened. Default: all. */
  readonly steps?: number | undefined;
  /** The state of one actor at that moment, for a server that has no steps of that time. */
  readonly known?: { readonly actor: string; readonly state: string } | undefined;
}

/** Reads `at=MILLISECONDS[.STEPS]` and `known=ACTOR:STATE`. Undefined means live. */
export function parseMoment(hash: string): MomentAddress | undefined {
  const query = new URLSearchParams(hash.replace(/^#/, ''));
  const text = query.get('at') ?? '';
  const [, actor, state] = /^(.+):([\w.]{1,256})$/.exec(query.get('known') ?? '') ?? [];
  const known = actor && state ? { actor, state } : undefined;
  const [, at, steps] = /^(\d{1,15})(?:\.([1-9]\d{0,5}))?$/.exec(text) ?? [];
  return at === undefined
    ? undefined
    : { at: Number(at), steps: steps ? Number(steps) : undefined, known };
}

export function formatHash(open: readonly string[], moment?: MomentAddress): string {
  const ids = open.map((id) => encodeURIComponent(encodeURIComponent(id))).join(',');
  const at = moment && `at=${moment.at}${moment.steps ? `.${moment.steps}` : ''}`;
  const { actor, state } = moment?.known ?? {};
  const known = actor && `known=${encodeURIComponent(`${actor}:${state}`)}`;
  const query = [ids && `open=${ids}`, at, known].filter(Boolean).join('&');
  return query && `#${query}`;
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
