/** Writes the JSON of the admin commands in pieces, because some list every watch or ephemeral. */

/** A value that is computed only while it is written. */
export class LazyJson {
  /** `indent` is that of the line in which the value starts. */
  readonly format: (indent: string) => Iterable<string>;

  constructor(format: LazyJson['format']) {
    this.format = format;
  }
}

export function lazyArray(items: Iterable<unknown>): LazyJson {
  return new LazyJson((indent) => formatList('[]', items, indent, formatValue));
}

export function lazyObject(members: Iterable<readonly [key: unknown, value: unknown]>): LazyJson {
  return new LazyJson((indent) =>
    formatList('{}', members, indent, function* ([key, value], inner) {
      yield `${JSON.stringify(String(key))}: `;
      yield* formatValue(value, inner);
    }),
  );
}

/** Only the body's own fields, and the content of lazy values, may be lazy. */
export function formatJson(body: Readonly<Record<string, unknown>>): Iterable<string> {
  return lazyObject(Object.entries(body).filter(([, value]) => value !== undefined)).format('');
}

/** Writes bigints as exact numbers. Session ids and zxids have 64 bits and do not fit a double. */
function formatValue(value: unknown, indent: string): Iterable<string> {
  if (value instanceof LazyJson) return value.format(indent);
  if (typeof value === 'bigint') return [String(value)];
  if (typeof value !== 'object') return [JSON.stringify(value)];
  const replace = (_key: string, each: unknown) =>
    typeof each === 'bigint' ? rawJson(String(each)) : each;
  return [JSON.stringify(value, replace, 2).replaceAll('\n', `\n${indent}`)];
}

function* formatList<Item>(
  [open, close]: '[]' | '{}',
  items: Iterable<Item>,
  indent: string,
  formatItem: (item: Item, indent: string) => Iterable<string>,
): Generator<string> {
  const inner = `${indent}  `;
  let isEmpty = true;
  for (const item of items) {
    yield `${isEmpty ? open : ','}\n${inner}`;
    yield* formatItem(item, inner);
    isEmpty = false;
  }
  yield isEmpty ? `${open}${close}` : `\n${indent}${close}`;
}

/** `JSON.rawJSON` is missing from TypeScript's library types. */
const { rawJSON: rawJson } = JSON as unknown as { readonly rawJSON: (text: string) => unknown };
