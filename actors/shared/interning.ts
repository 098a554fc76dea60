/**
 * Interning. Consecutive records are very similar, so each reuses the equal subtrees of the one
 * before. A new leader then retains far fewer objects, which matters because garbage collection
 * dominates its recovery.
 */

type Fields = Record<string, unknown>;

/**
 * Returns `before` if the two are equal, and otherwise `fresh`, modified to reuse the equal
 * subtrees of `before`. Only for results of `JSON.parse` that are never mutated afterwards.
 */
export function internSubtrees<Value>(fresh: Value, before: Value | undefined): Value {
  if (typeof fresh !== 'object' || typeof before !== 'object' || fresh === null || before === null)
    return fresh === before ? (before as Value) : fresh;
  if (Array.isArray(fresh) !== Array.isArray(before)) return fresh;
  const isEqual = Array.isArray(fresh)
    ? shareItems(fresh, before as unknown[])
    : shareFields(fresh as Fields, before as Fields);
  return isEqual ? before : fresh;
}

/**
 * Returns V8's internalized copy of a string. It does not retain the buffer that it was sliced
 * from, its hash is cached, and maps compare it by identity.
 */
export function internString<Text extends string>(text: Text): Text {
  const holder: Fields = Object.create(null);
  holder[text] = true;
  return Object.keys(holder)[0] as Text;
}

function shareItems(fresh: unknown[], before: readonly unknown[]): boolean {
  let isEqual = fresh.length === before.length;
  for (let index = 0; index < fresh.length; index++) {
    fresh[index] = internSubtrees(fresh[index], before[index]);
    isEqual &&= fresh[index] === before[index];
  }
  return isEqual;
}

function shareFields(fresh: Fields, before: Fields): boolean {
  const names = Object.keys(before);
  let isEqual = true;
  let index = 0;
  for (const name in fresh) {
    // The keys must match in order, so that serializing the result gives the same text.
    if (name !== names[index++]) return false;
    const value = fresh[name];
    const other = before[name];
    if (value === other) continue;
    if (internSubtrees(value, other) === other) fresh[name] = other;
    else isEqual = false;
  }
  return isEqual && index === names.length;
}
