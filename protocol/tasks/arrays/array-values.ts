/**
 * Substitutes an array element's value into commands and file names, with the placeholders of GNU
 * parallel (`{}`, `{.}`, …).
 */

const PLACEHOLDER = /\{(?:|\.|\/|\/\/|\/\.)\}/g;

const baseOf = (path: string) => path.slice(path.lastIndexOf('/') + 1);
const directoryOf = (path: string) =>
  path.includes('/') ? path.slice(0, path.lastIndexOf('/') || 1) : '.';
const withoutExtension = (path: string) => path.replace(/\.[^./]*$/, '');

const meanings: Readonly<Record<string, { variable: string; of(value: string): string }>> = {
  '{}': { variable: 'MESOZOO_VALUE', of: (value) => value },
  '{.}': { variable: 'MESOZOO_VALUE_ROOT', of: withoutExtension },
  '{/}': { variable: 'MESOZOO_VALUE_BASE', of: baseOf },
  '{//}': { variable: 'MESOZOO_VALUE_DIRECTORY', of: directoryOf },
  '{/.}': { variable: 'MESOZOO_VALUE_STEM', of: (value) => withoutExtension(baseOf(value)) },
};

export function placeholdersIn(text: string): readonly string[] {
  return text.match(PLACEHOLDER) ?? [];
}

/** Substitutes the value into an argument or file name. */
export function withValue(word: string, value: string): string {
  return word.replace(PLACEHOLDER, (placeholder) => meanings[placeholder]!.of(value));
}

/**
 * Substitutes the value into a shell command through environment variables, so that the shell never
 * parses it as code.
 */
export function lineWithValue(
  line: string,
  value: string,
): { readonly command: string; readonly env: Readonly<Record<string, string>> } {
  const env: Record<string, string> = {};
  // Users write '{}' out of habit from find(1). Inside double quotes, the single quotes would be
  // literal.
  const bare = line.includes('"') ? line : line.replace(/(?<=[\s<>=])'\{\}'/g, '{}');
  const command = bare.replace(PLACEHOLDER, (placeholder) => {
    const { variable, of } = meanings[placeholder]!;
    env[variable] ??= of(value);
    // This expands to exactly one word, inside or outside double quotes.
    return `\${${variable}+"$${variable}"}`;
  });
  return { command, env };
}
