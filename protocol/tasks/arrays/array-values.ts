/** How the value of an element gets into its command and file names: `{}` and its parts, as GNU parallel writes them. */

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

/** Of an argument or a file name. */
export function withValue(word: string, value: string): string {
  return word.replace(PLACEHOLDER, (placeholder) => meanings[placeholder]!.of(value));
}

/** Of a line for the shell, which must not read the value as code: it gets variables. */
export function lineWithValue(
  line: string,
  value: string,
): { readonly command: string; readonly env: Readonly<Record<string, string>> } {
  const env: Record<string, string> = {};
  // '{}' is a habit from find(1); between double quotes the single ones would be text.
  const bare = line.includes('"') ? line : line.replace(/(?<=[\s<>=])'\{\}'/g, '{}');
  const command = bare.replace(PLACEHOLDER, (placeholder) => {
    const { variable, of } = meanings[placeholder]!;
    env[variable] ??= of(value);
    // One word, whether or not it stands between double quotes.
    return `\${${variable}+"$${variable}"}`;
  });
  return { command, env };
}
