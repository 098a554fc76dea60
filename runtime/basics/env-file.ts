/**
 * Parses environment files, in the format of Docker Compose. Node's `util.parseEnv` would cut the
 * password `a#b` short and skip an invalid line, both without an error.
 *
 * Compose drops a variable that is not set. Here `$NAME` then stays, because it is probably part of
 * a password, and `${NAME}` is an error.
 */
import { MesozooError } from '#protocol/core/errors.ts';

type Variables = Readonly<Record<string, string | undefined>>;
type Lookup = (name: string) => string | undefined;

const BLANK = /[^\S\n]*(#[^\n]*)?(\n|$)/y;
const NAME = /[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*=/y;
const QUOTED = /[ \t]*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)')[ \t]*(?:#[^\n]*)?(?:\n|$)/sy;
const PLAIN = /(?![ \t]*["'])([^\n]*)\n?/y;
const ESCAPE = /\\(0[0-7]{3}|.)/gs;
/** A dollar is doubled, because references are filled in afterwards. */
const escapes: Variables = {
  ...{ a: '\x07', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' },
  ...{ '"': '"', '\\': '\\', $: '$$' },
};
/** The start of `${NAME:-WORD}` and its relatives comes with the operator. */
const TOKEN = /\$\$|\$([A-Za-z_]\w*)|\$\{(?:([A-Za-z_]\w*)(\}|:?[-+?]))?|[^${}]+|./gs;
const NESTING_MAX = 32;
const VALUE_LENGTH_MAX = 1024 * 1024;

/**
 * `text` is from `decodeText`. A reference finds an earlier line, or else one of `outer`. Throws
 * BAD_ARGUMENT, whose message has the line but no value.
 */
export function parseEnvFile(text: string, source: string, outer: Variables = {}): Variables {
  const entries = new Map<string, string>();
  const lookup: Lookup = (name) =>
    entries.get(name) ?? (Object.hasOwn(outer, name) ? outer[name] : undefined);
  let offset = 0;
  const take = (pattern: RegExp) => {
    pattern.lastIndex = offset;
    const match = pattern.exec(text);
    offset += match?.[0].length ?? 0;
    return match ?? [];
  };
  const takeValue = () => {
    const [, double, single] = take(QUOTED);
    if (single !== undefined) return single.replaceAll("\\'", "'");
    const [, plain] = double === undefined ? take(PLAIN) : [];
    const written = double?.replace(ESCAPE, unescapeLetter) ?? plain?.split(/[ \t]#/)[0]?.trim();
    return written && fillReferences(written.matchAll(TOKEN), lookup);
  };
  while (offset < text.length) {
    if (take(BLANK).length > 0) continue;
    const start = offset;
    try {
      const [, name] = take(NAME);
      const value = name && takeValue();
      if (value === undefined)
        throw new SyntaxError(`expected NAME=VALUE, NAME="VALUE" or NAME='VALUE'`);
      entries.set(name!, value);
    } catch (cause) {
      const line = text.slice(0, start).split('\n').length;
      throw new MesozooError('BAD_ARGUMENT', `${source}:${line}: ${(cause as Error).message}`);
    }
  }
  return Object.fromEntries(entries);
}

function unescapeLetter(whole: string, letter: string): string {
  if (letter.length === 1) return escapes[letter] ?? whole;
  const code = Number.parseInt(letter, 8);
  if (code === 0 || code > 127) throw new SyntaxError('write the character instead of its code');
  return String.fromCharCode(code);
}

/**
 * Consumes the tokens to their end or, inside a reference, to its closing brace. A word that is not
 * used has no `lookup`, so that its variables need not be set.
 */
function fillReferences(
  tokens: Iterator<RegExpExecArray>,
  lookup: Lookup | undefined,
  depth = 0,
): string {
  let text = '';
  let openBraces = 0;
  for (let { value: match } = tokens.next(); match; { value: match } = tokens.next()) {
    const [token, bare, name, operator = '']: RegExpExecArray = match;
    if (token === '${' || depth > NESTING_MAX) throw createSyntaxError();
    if (token === '{') openBraces += 1;
    if (token === '}' && openBraces-- === 0 && depth > 0) return text;
    if (name === undefined) text += token === '$$' ? '$' : ((bare && lookup?.(bare)) ?? token);
    else {
      const value = lookup?.(name);
      const isSet = operator.startsWith(':') ? Boolean(value) : value !== undefined;
      const usesWord = operator.endsWith(isSet ? '+' : '-');
      const word =
        operator === '}' ? '' : fillReferences(tokens, usesWord ? lookup : undefined, depth + 1);
      if (lookup && !isSet && /[}?]$/.test(operator))
        throw new SyntaxError(
          `${name} has no value: set it in an earlier line, or put the text in single quotes to keep it as it is`,
        );
      text += usesWord ? word : (value ?? '');
    }
    // Each line could double the one before it.
    if (text.length > VALUE_LENGTH_MAX) throw new SyntaxError('the value is longer than 1 MiB');
  }
  if (depth > 0) throw createSyntaxError();
  return text;
}

function createSyntaxError(): SyntaxError {
  return new SyntaxError(
    `expected \${NAME}, or a word after :-, -, :+, +, :? or ?, as in \${NAME:-default}; write $$ for a dollar`,
  );
}
