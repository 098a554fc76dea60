/**
 * NATS subject matching: tokens are separated by dots; `*` matches one token and a final `>`
 * matches one or more.
 */
export function hasWildcard(pattern: string): boolean {
  return pattern
    .split('.')
    .some((token, index, all) => token === '*' || (token === '>' && index === all.length - 1));
}

export function matchesSubject(pattern: readonly string[], subject: readonly string[]): boolean {
  for (let index = 0; index < pattern.length; index++) {
    const token = pattern[index];
    if (token === '>' && index === pattern.length - 1) return subject.length > index;
    if (index >= subject.length || (token !== '*' && token !== subject[index])) return false;
  }
  return pattern.length === subject.length;
}

/** A publishable subject has no empty token, no whitespace and no wildcard. */
export function isPublishable(subject: string): boolean {
  return !/\s|(?:^|\.)[*>]?(?:\.|$)/.test(subject);
}
