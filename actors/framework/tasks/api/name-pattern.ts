import { matcherOf } from '../../../../protocol/frameworks/constraints.ts';

/** `*` stands for any characters, `?` for one. */
export function namePattern(pattern: string): (name: string) => boolean {
  if (!/[*?]/.test(pattern)) return (name) => name === pattern;
  const escaped = pattern.replace(/[\\^$.|+()[\]{}]/g, '\\$&');
  return matcherOf(escaped.replaceAll('*', '.*').replaceAll('?', '.'));
}
