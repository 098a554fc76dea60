/**
 * Records that are read one after the other are much alike. Where each takes its equal parts from the one before, a new
 * leader keeps far fewer objects, and collecting garbage is its largest cost.
 */

type Fields = Record<string, unknown>;

/**
 * `before` where the two are equal, else `fresh` with those parts of `before` that are. For values of `JSON.parse` that
 * nobody changes afterwards; `fresh` is changed here.
 */
export function sharingParts<Value>(fresh: Value, before: Value | undefined): Value {
  if (typeof fresh !== 'object' || typeof before !== 'object' || fresh === null || before === null)
    return fresh === before ? (before as Value) : fresh;
  if (Array.isArray(fresh) !== Array.isArray(before)) return fresh;
  const isEqual = Array.isArray(fresh)
    ? shareItems(fresh, before as unknown[])
    : shareFields(fresh as Fields, before as Fields);
  return isEqual ? before : fresh;
}

/**
 * The one copy that V8 keeps of a text that names a property. It holds no message that it was cut from, its hash is
 * known, and maps tell it from other such texts without reading it.
 */
export function interned<Text extends string>(text: Text): Text {
  const holder: Fields = Object.create(null);
  holder[text] = true;
  return Object.keys(holder)[0] as Text;
}

function shareItems(fresh: unknown[], before: readonly unknown[]): boolean {
  let isEqual = fresh.length === before.length;
  for (let index = 0; index < fresh.length; index++) {
    fresh[index] = sharingParts(fresh[index], before[index]);
    isEqual &&= fresh[index] === before[index];
  }
  return isEqual;
}

function shareFields(fresh: Fields, before: Fields): boolean {
  const names = Object.keys(before);
  let isEqual = true;
  let index = 0;
  for (const name in fresh) {
    // Own fields alone, and in the same order: written again, it gives the same text.
    if (name !== names[index++]) return false;
    const value = fresh[name];
    const other = before[name];
    if (value === other) continue;
    if (sharingParts(value, other) === other) fresh[name] = other;
    else isEqual = false;
  }
  return isEqual && index === names.length;
}
