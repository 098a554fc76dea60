/** Reads imports and code from a source file's text, for the architecture rules. */

export interface SourceFile {
  /** Relative to the repository, with `/` as the separator. */
  readonly path: string;
  readonly text: string;
}

export interface Violation {
  readonly path: string;
  readonly line: number;
  readonly message: string;
}

interface Import {
  readonly target: string;
  /** As it is written. */
  readonly specifier: string;
  readonly line: number;
  /** True for `import type` and `export type`, which are erased at run time. */
  readonly isType: boolean;
}

export type Rule = (file: SourceFile) => readonly Violation[];

/** Tests, their helpers and the documentation generators may import anything. */
export function isTestOrTool(path: string): boolean {
  return (
    /\.test\.ts$/.test(path) || /(^|\/)(testing|tools)\//.test(path) || path.startsWith('tests/')
  );
}

/** Lists a file's imports. Relative and `#` targets are resolved to paths in the repository. */
export function listImports(file: SourceFile): readonly Import[] {
  const code = blankComments(file.text);
  const found: Import[] = [];
  const pattern =
    /(?:^|[;\n])\s*(?:import|export)\b[^;'"]*?from\s*['"]([^'"]+)['"]|(?:^|[;\n])\s*import\s*['"]([^'"]+)['"]|\bimport\s*\(\s*['"]([^'"]+)['"]/g;
  for (const match of code.matchAll(pattern)) {
    const target = match[1] ?? match[2] ?? match[3] ?? '';
    found.push({
      target: target.startsWith('.') ? resolve(file.path, target) : target.replace(/^#/, ''),
      specifier: target,
      isType: /^[;\s]*(?:import|export)\s+type\b(?!\s*(?:,|from\b))/.test(match[0]),
      line: lineAt(code, match.index + match[0].length),
    });
  }
  return found;
}

export function search(
  file: SourceFile,
  code: string,
  patterns: readonly (readonly [message: string, pattern: RegExp])[],
): Violation[] {
  return patterns.flatMap(([message, pattern]) =>
    [...code.matchAll(pattern)].map((match) => ({
      path: file.path,
      line: lineAt(code, match.index),
      message,
    })),
  );
}

function lineAt(text: string, index: number): number {
  return text.slice(0, index).split('\n').length;
}

const blank = (text: string) => text.replace(/[^\n]/g, ' ');

/** Replaces comments with spaces and preserves line numbers. Leaves strings unchanged. */
export function blankComments(text: string): string {
  return text.replace(
    /'(?:[^'\\\n]|\\.)*'|"(?:[^"\\\n]|\\.)*"|`(?:[^`\\]|\\[\s\S])*`|\/\*[\s\S]*?\*\/|(?<!:)\/\/[^\n]*/g,
    (match) => (match.startsWith('/') ? blank(match) : match),
  );
}

/** Replaces comments and strings with spaces. Leaves templates with placeholders unchanged. */
export function blankStrings(text: string): string {
  return blankComments(text).replace(
    /'(?:[^'\\\n]|\\.)*'|"(?:[^"\\\n]|\\.)*"|`(?:[^`\\$]|\\[\s\S])*`/g,
    blank,
  );
}

function resolve(from: string, target: string): string {
  const parts = from.split('/').slice(0, -1);
  for (const part of target.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '.') parts.push(part);
  }
  return parts.join('/');
}

export const isMain = (path: string) => /^actors\/[a-z]+\/main\.ts$/.test(path);
export const isWebModel = (path: string) => /^web\/(model|chart)\//.test(path);
export const topLevel = (path: string) => path.split('/')[0]!;
