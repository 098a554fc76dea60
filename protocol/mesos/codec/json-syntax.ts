/** Parses JSON and reports syntax errors with the same position and text as Mesos. */
import { MesozooError } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';

/**
 * Throws BAD_REQUEST, such as `syntax error at line 1 near: …`. Does not limit the nesting depth.
 */
export function parseJson(text: string): unknown {
  // A shorter text cannot have too many values, so it is not scanned.
  if (text.length > limits.mesosValues) checkValueCount(countValues(text));
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new MesozooError('BAD_REQUEST', describeSyntaxError(text), { cause });
  }
}

/** Throws BAD_REQUEST if the count exceeds the limit of values per call. */
export function checkValueCount(values: number): void {
  if (values > limits.mesosValues)
    throw new MesozooError(
      'BAD_REQUEST',
      `More than ${limits.mesosValues} values: send several smaller calls`,
    );
}

/** Estimates the number of values by counting delimiters. Stops once the limit is exceeded. */
function countValues(text: string): number {
  let values = 0;
  let isInString = false;
  for (let at = 0; at < text.length && values <= limits.mesosValues; at++) {
    const token = text[at];
    if (token === '\\') at++;
    else if (token === '"') isInString = !isInString;
    else if (!isInString && (token === ',' || token === '[' || token === '{')) values++;
  }
  return values;
}

/** Truncates client input for quoting in an error message. */
export const excerpt = (text: string): string => text.slice(0, limits.mesosExcerptLength);

function describeSyntaxError(text: string): string {
  const scanner = new Scanner(text);
  const isComplete = scanner.value(0);
  const rest = excerpt(text.slice(scanner.offset));
  if (isComplete)
    return `Parsed JSON included non-whitespace trailing characters: ${rest.trimEnd()}`;
  let line = 1;
  for (let at = 0; at < scanner.offset; at++) if (text[at] === '\n') line++;
  return `syntax error at line ${line} near: ${rest.split('\n')[0]!.replace(/[^ -\uffff]/g, '')}`;
}

/**
 * Locates a syntax error. Each method consumes one construct, or stops where Mesos' parser stops
 * and returns false.
 */
class Scanner {
  offset = 0;
  readonly #text: string;

  constructor(text: string) {
    this.#text = text;
  }

  value(depth: number): boolean {
    if (depth > limits.mesosNesting) return false;
    const item = () => this.value(depth + 1);
    if (this.#sign('"')) return this.#restOfString();
    if (this.#sign('[')) return this.#items(']', item);
    if (this.#sign('{'))
      return this.#items(
        '}',
        () => this.#sign('"') && this.#restOfString() && this.#sign(':') && item(),
      );
    const word = ['null', 'true', 'false'].find((word) => word[0] === this.#text[this.offset]);
    if (word !== undefined) return [...word].every((character) => this.#letter(character));
    return /^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?$/.test(this.#pass(/[-\d][-+.\deE]*/y));
  }

  #items(close: string, item: () => boolean): boolean {
    if (this.#sign(close)) return true;
    do if (!item()) return false;
    while (this.#sign(','));
    return this.#sign(close);
  }

  #restOfString(): boolean {
    while (this.#pass(/[ !#-[\]-\uffff]+|\\["\\/bfnrt]|\\u[\da-fA-F]{4}/y) !== '');
    return this.#pass(/\\u[\da-fA-F]*|\\.?/y) === '' && this.#letter('"');
  }

  #sign(token: string): boolean {
    if (this.#text[this.offset]! <= ' ') this.#pass(/[ \t\r\n]*/y);
    return this.#letter(token);
  }

  #letter(character: string): boolean {
    if (this.#text[this.offset] !== character) return false;
    this.offset++;
    return true;
  }

  #pass(sticky: RegExp): string {
    sticky.lastIndex = this.offset;
    const found = sticky.exec(this.#text)?.[0] ?? '';
    this.offset += found.length;
    return found;
  }
}
