/**
 * Puts values into a shell command. A placeholder becomes the expansion of a variable, whose value a
 * shell never parses. So even where the quoting is misjudged, a value cannot inject syntax.
 */
import { MARK, type ShellContext, scanScript } from '../../core/shell-script.ts';
import type { Part, Placeholder } from './syntax.ts';

/** `getVariable` returns the name of a variable that has the placeholder's value. */
export function renderScript(
  parts: readonly Part[],
  getValue: (placeholder: Placeholder) => string,
  getVariable: (placeholder: Placeholder) => string,
): string {
  const contexts = listContexts(parts).values();
  const render = (placeholder: Placeholder) => {
    const context = contexts.next().value;
    // The shell would not expand a variable here, so the value itself is inserted. `explainUnsafe`
    // refuses the values that could end the document.
    if (context === 'literalHereDocument') return getValue(placeholder);
    const expansion = `\${${getVariable(placeholder)}}`;
    if (context === 'word') return `"${expansion}"`;
    // Nothing expands within single quotes, so we close them around the expansion.
    return context === 'singleQuotes' ? `'"${expansion}"'` : expansion;
  };
  return parts.map((part) => (typeof part === 'string' ? part : render(part))).join('');
}

/** Returns why the placeholder's value cannot be passed safely in this context, if it cannot. */
export function explainUnsafe(placeholder: Placeholder, context: ShellContext): string | undefined {
  const isFreeText = placeholder.kind === 'config' || placeholder.kind === 'secret';
  // Apart from free text and literal text, a placeholder is a value that the cluster chooses, such
  // as a port or an address. '0' stands for it, and passes both checks.
  const text = placeholder.kind === 'text' ? placeholder.text : '0';
  if (context === 'literalHereDocument' && (isFreeText || text.includes('\n')))
    return 'its value could end the here-document: remove the quotes from the delimiter, or use a file with template: true';
  // Bash runs commands that it finds in the value of a variable in arithmetic.
  if (context === 'arithmetic' && (isFreeText || !/^-?\d+$/.test(text)))
    return 'a shell would evaluate its value in $((…)): pass it in env';
  return undefined;
}

/** Returns the context of each placeholder. */
export function listContexts(parts: readonly Part[]): ShellContext[] {
  const script = parts.map((part) => (typeof part === 'string' ? part : MARK)).join('');
  return scanScript(script).map(({ context }) => context);
}
