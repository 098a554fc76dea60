/** Where the text of a bundle comes from, in a form that is quick to read: bundled.cjs puts it into stack traces. */

/** Of equal length and ascending: from `line` and `column` on (both from 1) the text is of `sourceLine` in `source`. */
export interface Places {
  readonly sources: readonly string[];
  readonly line: number[];
  readonly column: number[];
  /** An index into `sources`. */
  readonly source: number[];
  readonly sourceLine: number[];
}

const NOT_ASCII = /[\u0080-\uffff]/g;
/** `\u2026` for `…`. */
const ESCAPE_ADDS = 5;
const BASE64 = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';

/** V8 keeps the text of a program: with two bytes for each character if only one of them needs two. */
export function inAscii(code: string): string {
  return code.replace(
    NOT_ASCII,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** In `inAscii(code)`, by the source map of `code`. */
export function placesOf(
  code: string,
  { sources, mappings }: { sources: readonly string[]; mappings: string },
): Places {
  const places: Places = { sources, line: [], column: [], source: [], sourceLine: [] };
  const texts = code.split('\n');
  let [source, sourceLine] = [0, 1];
  for (const [index, segments] of mappings.split(';').entries()) {
    const escapes = Array.from((texts[index] ?? '').matchAll(NOT_ASCII), (found) => found.index);
    let [column, escaped] = [0, 0];
    for (const segment of segments.split(',')) {
      const [columnStep = 0, sourceStep = 0, lineStep = 0] = numbersOf(segment);
      column += columnStep;
      source += sourceStep;
      sourceLine += lineStep;
      if (sourceStep === 0 && lineStep === 0) continue;
      while ((escapes[escaped] ?? column) < column) escaped += 1;
      places.line.push(index + 1);
      places.column.push(column + ESCAPE_ADDS * escaped + 1);
      places.source.push(source);
      places.sourceLine.push(sourceLine);
    }
  }
  return places;
}

/** Base64 VLQ (ECMA-426): five bits a character, the lowest first; the lowest of all is the sign. */
function numbersOf(segment: string): number[] {
  const numbers: number[] = [];
  let [value, shift] = [0, 0];
  for (const character of segment) {
    const digit = BASE64.indexOf(character);
    value |= (digit & 31) << shift;
    shift += 5;
    if (digit & 32) continue;
    numbers.push(value & 1 ? -(value >>> 1) : value >>> 1);
    [value, shift] = [0, 0];
  }
  return numbers;
}
