/** Finds the script among a shell's arguments, and the quoting around the placeholders in a script. */

export type ShellContext =
  | 'word'
  | 'doubleQuotes'
  | 'singleQuotes'
  | 'arithmetic'
  | 'hereDocument'
  /** Its delimiter is quoted, so the shell expands nothing in it. */
  | 'literalHereDocument';

/** Offsets in the script. For a here-document, they are those of its operator. */
interface Position {
  /** The start of the innermost simple command. */
  commandAt: number;
  /** The start of that command's current word. */
  wordAt: number;
}

/** Where a placeholder stands. */
export interface Site extends Readonly<Position> {
  readonly at: number;
  readonly context: ShellContext;
  readonly isComment: boolean;
  /** It follows a `\` or `$` that would apply to the text that replaces it. */
  readonly isEscaped: boolean;
}

interface Scope {
  readonly context: ShellContext;
  /** The character, keyword or line of a here-document that ends the scope. */
  readonly end?: string | undefined;
  /** Quotes share it with the scope around them. */
  readonly position: Position;
}

/** Stands for a placeholder while a script is scanned. A command cannot contain it. */
export const MARK = '\0';
const HERE_DOCUMENT = /^<<-?[ \t]*(['"\\]?)([\w.-]+)['"]?/;
const HERE_DOCUMENT_OPERATOR_MAX = 100;
const BEFORE_COMMAND = /^\s*(([!{]|if|then|elif|else|while|until|do)\s+)*$/;
const INDENTATION_MAX = 100;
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

/** Whether the text means the same as its variable would, between these parts of any script. */
export function isPlainWord(text: string, before: string, after: string): boolean {
  return /^[\w./:@+-]+$/.test(text) && !/(\$\w*|[\\~])$/.test(before) && !/^[<>=(]/.test(after);
}

/** Returns the site of each `MARK`. */
export function scanScript(script: string): Site[] {
  const sites: Site[] = [];
  const startCommand = (at: number): Position => ({ commandAt: at, wordAt: at });
  const scopes: Scope[] = [{ context: 'word', position: startCommand(0) }];
  /** The here-documents that begin after the current line. */
  const announced: Scope[] = [];
  let isComment = false;
  let escapedAt = -1;
  for (let at = 0; at < script.length; at++) {
    const { context, end, position } = scopes.at(-1)!;
    const character = script[at]!;
    const isHereDocument = context === 'hereDocument' || context === 'literalHereDocument';
    // A shell finds the closing backquote before it reads comments.
    if (character === '`' && end === '`') isComment = false;
    if (character === MARK)
      sites.push({ at, context, isComment, isEscaped: at === escapedAt, ...position });
    else if (character === '\n') {
      isComment = false;
      const line = script.slice(script.lastIndexOf('\n', at - 1) + 1, at);
      if (isHereDocument && line.replace(/^\t+/, '') === end) scopes.pop();
      if (scopes.at(-1)!.context !== 'word') continue;
      Object.assign(scopes.at(-1)!.position, startCommand(at + 1));
      scopes.push(...announced.splice(0, 1));
    } else if (isComment || context === 'literalHereDocument') continue;
    else if (character === end && !isHereDocument) scopes.pop();
    else if (context === 'singleQuotes') continue;
    else if ((character === '\\' || character === '$') && script[at + 1] === MARK)
      escapedAt = at + 1;
    else if (character === '\\' || script.startsWith('$$', at)) at += 1;
    else if (script.startsWith('$(', at)) {
      at += 1;
      const inner = script[at + 1] === '(' ? 'arithmetic' : 'word';
      scopes.push({ context: inner, end: ')', position: startCommand(at + 1) });
    } else if (character === '`')
      scopes.push({ context: 'word', end: '`', position: startCommand(at + 1) });
    else if (context === 'doubleQuotes' || isHereDocument) continue;
    else if (character === '(') {
      const inner = script[at + 1] === '(' ? 'arithmetic' : context;
      scopes.push({ context: inner, end: ')', position: startCommand(at + 1) });
    }
    // Quotes do not keep bash from evaluating a value.
    else if (context === 'arithmetic') continue;
    else if (character === '"') scopes.push({ context: 'doubleQuotes', end: '"', position });
    else if (character === "'") scopes.push({ context: 'singleQuotes', end: "'", position });
    // The `)` of a pattern must not end a command substitution around the `case`.
    else if (isKeyword(script, at, position, 'case'))
      scopes.push({ context, end: 'esac', position });
    else if (end === 'esac' && isKeyword(script, at, position, 'esac')) scopes.pop();
    else if (character === '#') isComment = at === position.wordAt;
    else if (character === ' ' || character === '\t') position.wordAt = at + 1;
    // `)` ends a pattern of `case`, and `>&` is a redirection.
    else if (';&|)'.includes(character) && script[at - 1] !== '>')
      Object.assign(position, startCommand(at + 1));
    else if (character === '<' && script[at - 1] !== '<') {
      const match = HERE_DOCUMENT.exec(script.slice(at, at + HERE_DOCUMENT_OPERATOR_MAX));
      if (match === null) continue;
      const inner = match[1] ? 'literalHereDocument' : 'hereDocument';
      announced.push({ context: inner, end: match[2], position: { ...position, wordAt: at } });
      at += match[0].length - 1;
    }
  }
  return sites;
}

function isKeyword(script: string, at: number, position: Position, keyword: string): boolean {
  if (at !== position.wordAt || !script.startsWith(keyword, at)) return false;
  const before = script.slice(Math.max(position.commandAt, at - INDENTATION_MAX), at);
  return /^[\s;&|)`]?$/.test(script.charAt(at + keyword.length)) && BEFORE_COMMAND.test(before);
}
