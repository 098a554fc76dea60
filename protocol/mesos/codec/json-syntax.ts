/** Parses JSON, and says of what is none where it goes wrong, in Mesos' words. */
import { MesozooError } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';

/** Throws BAD_REQUEST: `syntax error at line 1 near: …`. The value may be nested to any depth. */
export function parseJson(text: string): unknown {
  if (text.length > limits.mesosValues) checkCount(countValues(text));
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new MesozooError('BAD_REQUEST', faultOf(text), { cause });
  }
}

/** Throws BAD_REQUEST where one call may not have so many values. */
export function checkCount(values: number): void {
  if (values > limits.mesosValues)
    throw new MesozooError(
      'BAD_REQUEST',
      `More than ${limits.mesosValues} values: send several smaller calls`,
    );
}

/** Nearly: by the signs before them, and no further than the bound. */
function countValues(text: string): number {
  let values = 0;
  let isInString = false;
  for (let at = 0; at < text.length && values <= limits.mesosValues; at++) {
    const sign = text[at];
    if (sign === '\\') at++;
    else if (sign === '"') isInString = !isInString;
    else if (!isInString && (sign === ',' || sign === '[' || sign === '{')) values++;
  }
  return values;
}

/** As much of somebody's input as a refusal repeats. */
export const excerpt = (text: string): string => text.slice(0, limits.mesosExcerptLength);

function faultOf(text: string): string {
  const scanner = new Scanner(text);
  const isWhole = scanner.value(0);
  const rest = excerpt(text.slice(scanner.at));
  if (isWhole) return `Parsed JSON included non-whitespace trailing characters: ${rest.trimEnd()}`;
  let line = 1;
  for (let at = 0; at < scanner.at; at++) if (text[at] === '\n') line++;
  return `syntax error at line ${line} near: ${rest.split('\n')[0]!.replace(/[^ -\uffff]/g, '')}`;
}

/** Each method passes what it is named for, or stops where Mesos' parser stops and returns false. */
class Scanner {
  at = 0;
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
    const word = ['null', 'true', 'false'].find((word) => word[0] === this.#text[this.at]);
    if (word !== undefined) return [...word].every((letter) => this.#letter(letter));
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

  #sign(sign: string): boolean {
    if (this.#text[this.at]! <= ' ') this.#pass(/[ \t\r\n]*/y);
    return this.#letter(sign);
  }

  #letter(letter: string): boolean {
    if (this.#text[this.at] !== letter) return false;
    this.at++;
    return true;
  }

  #pass(sticky: RegExp): string {
    sticky.lastIndex = this.at;
    const found = sticky.exec(this.#text)?.[0] ?? '';
    this.at += found.length;
    return found;
  }
}
