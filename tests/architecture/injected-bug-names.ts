/** The names of the injected bugs, read from the type that lists them. */
import { readFileSync } from 'node:fs';

export function injectedBugNames(): readonly string[] {
  const text = readFileSync(new URL('../../actors/core/injected-bugs.ts', import.meta.url), 'utf8');
  const type = /export type InjectedBug =([\s\S]*?);/.exec(text)?.[1] ?? '';
  const names = [...type.matchAll(/'([a-z-]+)'/g)].map((match) => match[1]!);
  if (names.length === 0) throw new Error('actors/core/injected-bugs.ts lists no injected bug');
  return names;
}
