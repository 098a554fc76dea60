/**
 * Puts values into a shell command. A placeholder becomes the expansion of a variable, whose value a
 * shell never parses. So even where the quoting below is misjudged, a value cannot inject syntax.
 */
import type { Part, Placeholder } from './syntax.ts';

export type ShellContext =
  | 'word'
  | 'doubleQuotes'
  | 'singleQuotes'
  | 'arithmetic'
  | 'hereDocument'
  /** Its delimiter is quoted, so the shell expands nothing in it. */
  | 'literalHereDocument';

interface Scope {
  readonly context: ShellContext;
  /** The character, or for a here-document the line, that ends the scope. */
  readonly end?: string;
}

/** Stands for a placeholder while a script is scanned. A command cannot contain it. */
const MARK = '\0';
const HERE_DOCUMENT = /^<<-?[ \t]*(['"\\]?)([\w.-]+)['"]?/;
const HERE_DOCUMENT_OPERATOR_MAX = 100;
const OPTION_WITH_VALUE = /^([-+]\w*o\w*|--rcfile|--init-file)$/i;

/** Returns the position of the script in `[sh, -c, SCRIPT, …]`, or undefined for another program. */
export function findScript(argv: readonly unknown[]): number | undefined {
  if (!/(^|\/)(ba|da|a|k|z)?sh$/.test(String(argv[0]))) return undefined;
  // The script is the first operand, if -c is among the options before it.
  let hasScript = false;
  let at = 1;
  for (; /^[-+][\w-]*$/.test(String(argv[at])); at++) {
    const option = String(argv[at]);
    hasScript ||= /^-\w*c/.test(option);
    if (OPTION_WITH_VALUE.test(option)) at += 1;
  }
  return hasScript ? at : undefined;
}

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

/** Whether the text means the same as its variable would, between these parts of any script. */
export function isPlainWord(text: string, before: string, after: string): boolean {
  return /^[\w./:@+-]+$/.test(text) && !/(\$\w*|[\\~])$/.test(before) && !/^[<>=(]/.test(after);
}

/** Returns the context of each placeholder. */
export function listContexts(parts: readonly Part[]): ShellContext[] {
  const script = parts.map((part) => (typeof part === 'string' ? part : MARK)).join('');
  const contexts: ShellContext[] = [];
  const scopes: Scope[] = [{ context: 'word' }];
  /** The here-documents that begin after the current line. */
  const announced: Scope[] = [];
  let isComment = false;
  for (let at = 0; at < script.length; at++) {
    const { context, end } = scopes.at(-1)!;
    const character = script[at]!;
    const isHereDocument = context === 'hereDocument' || context === 'literalHereDocument';
    if (character === MARK) contexts.push(context);
    else if (character === '\n') {
      isComment = false;
      const line = script.slice(script.lastIndexOf('\n', at - 1) + 1, at);
      if (isHereDocument && line.replace(/^\t+/, '') === end) scopes.pop();
      if (scopes.at(-1)!.context === 'word') scopes.push(...announced.splice(0, 1));
    } else if (isComment || context === 'literalHereDocument') continue;
    else if (character === end && !isHereDocument) scopes.pop();
    else if (context === 'singleQuotes') continue;
    // A backslash escapes the next character, but each placeholder must still get its context.
    else if (character === '\\') at += script[at + 1] === MARK ? 0 : 1;
    else if (script.startsWith('$(', at)) {
      at += 1;
      scopes.push({ context: script[at + 1] === '(' ? 'arithmetic' : 'word', end: ')' });
    } else if (character === '`') scopes.push({ context: 'word', end: '`' });
    else if (context === 'doubleQuotes' || isHereDocument) continue;
    else if (character === '(')
      scopes.push({ context: script[at + 1] === '(' ? 'arithmetic' : context, end: ')' });
    // Quotes do not keep bash from evaluating a value.
    else if (context === 'arithmetic') continue;
    else if (character === '"') scopes.push({ context: 'doubleQuotes', end: '"' });
    else if (character === "'") scopes.push({ context: 'singleQuotes', end: "'" });
    else if (character === '#') isComment = /[\s;&|(]/.test(script[at - 1] ?? ' ');
    else if (character === '<' && context === 'word' && script[at - 1] !== '<') {
      const match = HERE_DOCUMENT.exec(script.slice(at, at + HERE_DOCUMENT_OPERATOR_MAX));
      if (match === null) continue;
      announced.push({ context: match[1] ? 'literalHereDocument' : 'hereDocument', end: match[2] });
      at += match[0].length - 1;
    }
  }
  return contexts;
}
