/**
 * Finds the raw bytes of the strings in MessagePack, which msgpackr does not expose. See "Formats"
 * in the MessagePack specification.
 */

/**
 * What follows a type byte: a length field of `lengthBytes`, then that many bytes plus `moreBytes`.
 */
type Layout = readonly [lengthBytes: number, moreBytes: number];

/**
 * Types that are not listed have no data after the type byte. Only the count of an array or map is
 * skipped; its items are scanned as values.
 */
const layouts = new Map<number, Layout>([
  ...[1, 2, 4].map((size, at) => [0xc4 + at, [size, 0]] as const), // bin
  ...[1, 2, 4].map((size, at) => [0xc7 + at, [size, 1]] as const), // ext
  ...[4, 8, 1, 2, 4, 8, 1, 2, 4, 8].map((size, at) => [0xca + at, [0, size]] as const), // numbers
  ...[1, 2, 4, 8, 16].map((size, at) => [0xd4 + at, [0, size + 1]] as const), // fixext
  ...[1, 2, 4].map((size, at) => [0xd9 + at, [size, 0]] as const), // str
  ...[2, 4, 2, 4].map((size, at) => [0xdc + at, [0, size]] as const), // array, map
]);

/**
 * Yields a view of each string in order, including map keys. `payload` must be complete
 * MessagePack.
 */
export function* findStrings(payload: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < payload.length; ) {
    const first = payload[at++]!;
    const isShortText = first >= 0xa0 && first <= 0xbf;
    const [lengthBytes, moreBytes] = layouts.get(first) ?? [0, isShortText ? first - 0xa0 : 0];
    let length = 0;
    for (let count = 0; count < lengthBytes; count++) length = 256 * length + (payload[at++] ?? 0);
    const end = at + length + moreBytes;
    if (isShortText || (first >= 0xd9 && first <= 0xdb)) yield payload.subarray(at, end);
    at = end;
  }
}
