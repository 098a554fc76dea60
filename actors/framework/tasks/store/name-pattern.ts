import { compileMatcher } from '../../../../protocol/resources/constraints.ts';

/** Compiles a glob pattern: `*` matches any characters, `?` exactly one. */
export function compileNamePattern(pattern: string): (name: string) => boolean {
  if (!/[*?]/.test(pattern)) return (name) => name === pattern;
  const escaped = pattern.replace(/[\\^$.|+()[\]{}]/g, '\\$&');
  return compileMatcher(escaped.replaceAll('*', '.*').replaceAll('?', '.'));
}
