/**
 * Reads `--env-file`, in the format of Docker Compose but without its `${…}`. Node's `util.parseEnv`
 * would cut the password `a#b` short and skip an invalid line, both without an error.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import { readText } from '../../tasks/jobs/document.ts';

const BLANK = /[ \t]*(#.*)?(\n|$)/y;
const NAME = /[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*=/y;
const QUOTED = /[ \t]*(?:"((?:[^"\\]|\\[\s\S])*)"|'([^']*)')[ \t]*(?:#.*)?(?:\n|$)/y;
const PLAIN = /(?![ \t]*["'])([^\n]*)\n?/y;
const escapes: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t' };

/** Throws BAD_ARGUMENT, whose message has the line but no value. */
export function readEnvFile(path: string): [name: string, value: string][] {
  const text = readText(path).replaceAll('\r\n', '\n');
  const entries: [string, string][] = [];
  let offset = 0;
  const take = (pattern: RegExp) => {
    pattern.lastIndex = offset;
    const match = pattern.exec(text);
    offset += match?.[0].length ?? 0;
    return match ?? [];
  };
  const takeValue = () => {
    const [, double, single] = take(QUOTED);
    const unescaped = double?.replace(/\\([nrt"$\\])/g, (_, letter) => escapes[letter] ?? letter);
    return (
      unescaped ??
      single ??
      take(PLAIN)[1]
        ?.split(/[ \t]#/)[0]
        ?.trim()
    );
  };
  while (offset < text.length) {
    if (take(BLANK).length > 0) continue;
    const [, name] = take(NAME);
    const value = name && takeValue();
    if (value === undefined) {
      const line = text.slice(0, offset).split('\n').length;
      throw new MesozooError(
        'BAD_ARGUMENT',
        `${path}:${line}: expected NAME=VALUE, NAME="VALUE" or NAME='VALUE'`,
      );
    }
    entries.push([name!, value]);
  }
  return entries;
}
