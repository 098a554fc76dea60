/**
 * Substitutes an array element's value into commands and file names, with the placeholders of GNU
 * parallel (`{}`, `{.}`, …).
 */

export const PLACEHOLDER = /\{(?:|\.|\/|\/\/|\/\.)\}/g;

const basename = (path: string) => path.slice(path.lastIndexOf('/') + 1);
const dirname = (path: string) =>
  path.includes('/') ? path.slice(0, path.lastIndexOf('/') || 1) : '.';
const withoutExtension = (path: string) => path.replace(/\.[^./]*$/, '');

const placeholders: Readonly<Record<string, { variable: string; extract(value: string): string }>> =
  {
    '{}': { variable: 'MESOZOO_VALUE', extract: (value) => value },
    '{.}': { variable: 'MESOZOO_VALUE_ROOT', extract: withoutExtension },
    '{/}': { variable: 'MESOZOO_VALUE_BASE', extract: basename },
    '{//}': { variable: 'MESOZOO_VALUE_DIRECTORY', extract: dirname },
    '{/.}': {
      variable: 'MESOZOO_VALUE_STEM',
      extract: (value) => withoutExtension(basename(value)),
    },
  };

export function findPlaceholders(text: string): readonly string[] {
  return text.match(PLACEHOLDER) ?? [];
}

/** Returns the name of the variable through which a shell receives the placeholder's text. */
export function getVariable(placeholder: string): string {
  return placeholders[placeholder]!.variable;
}

/** Substitutes the value into an argument or file name. */
export function substituteValue(word: string, value: string): string {
  return word.replace(PLACEHOLDER, (placeholder) => placeholders[placeholder]!.extract(value));
}

/**
 * Substitutes the value into a shell command through environment variables, so that the shell never
 * parses it as code. `quotePlaceholders` has put each placeholder where a variable is expanded.
 */
export function substituteInShellCommand(
  line: string,
  value: string,
): { readonly command: string; readonly env: Readonly<Record<string, string>> } {
  const env: Record<string, string> = {};
  // An array that release 1.4 or earlier has stored may have '{}'. Inside double quotes, the single
  // quotes would be literal.
  const bare = line.includes('"') ? line : line.replace(/(?<=[\s<>=])'\{\}'/g, '{}');
  const command = bare.replace(PLACEHOLDER, (placeholder) => {
    const { variable, extract } = placeholders[placeholder]!;
    env[variable] ??= extract(value);
    // This expands to exactly one word, inside or outside double quotes.
    return `\${${variable}+"$${variable}"}`;
  });
  return { command, env };
}
