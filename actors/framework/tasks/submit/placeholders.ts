/**
 * Makes sure that a new array's values stay text. It rewrites the command so that the plain
 * substitution of array-values.ts yields each value as one word, or refuses it. A stored array is not
 * rewritten, and so keeps its meaning.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import { isPlainWord, MARK, type Site, scanScript } from '#protocol/core/shell-script.ts';
import {
  findPlaceholders,
  getVariable,
  PLACEHOLDER,
  substituteInShellCommand,
  substituteValue,
} from '#protocol/tasks/arrays/array-values.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { refuseForeignBraces } from './braces.ts';
import {
  isCode,
  isShellScript,
  joinsArguments,
  LOOK_BACK_WORDS,
  runsInput,
} from './interpreters.ts';
import { validateValues } from './size.ts';

/** These bound the work for each placeholder, which the leading master does in one turn. */
const NEARBY_CHARACTERS = 512;
const PROGRAM_CHARACTERS = 32;

/** Returns a placeholder's text for the first value for which it has special characters. */
type FindSpecial = (placeholder: string) => string | undefined;

/**
 * Returns a client's request as it is to be stored. A retry or a run of a schedule does not take this
 * step. Throws PAYLOAD_TOO_LARGE, or BAD_REQUEST with advice.
 */
export function quotePlaceholders(request: TaskRequest): TaskRequest {
  const { command, argv, container, array } = request;
  const values = array?.values;
  if (values === undefined) return request;
  // This bounds the number of placeholders.
  validateValues(request);
  refuseForeignBraces(request);
  const found = new Map<string, string | undefined>();
  const findSpecial: FindSpecial = (placeholder) => {
    if (!found.has(placeholder)) {
      const texts = values.map((value) => substituteValue(placeholder, value));
      found.set(
        placeholder,
        texts.find((text) => !isPlainWord(text, '', '')),
      );
    }
    return found.get(placeholder);
  };
  if (command !== undefined) return { ...request, command: quoteScript(command, findSpecial) };
  if (argv === undefined) return request;
  const program = container?.entrypoint ? [container.entrypoint] : [];
  const words = quoteArguments([...program, ...argv], findSpecial);
  return { ...request, argv: words.slice(program.length) };
}

function quoteArguments(argv: readonly string[], findSpecial: FindSpecial): string[] {
  const shorten = (word: string) => word.slice(-PROGRAM_CHARACTERS);
  const isJoined = joinsArguments(argv.slice(0, LOOK_BACK_WORDS).map(shorten).join(' '));
  const words = [...argv];
  // From the end, because a script gets further arguments.
  for (const [at, word] of [...argv.entries()].reverse()) {
    const placeholders = [...new Set(findPlaceholders(word))];
    if (placeholders.length === 0) continue;
    const special = placeholders.find((one) => findSpecial(one) !== undefined);
    if (special && isJoined) throw refuseCode(special, findSpecial);
    // In `sh -c {}`, the user asks to run the values.
    if (word === placeholders[0]) continue;
    const before = argv.slice(Math.max(0, at - LOOK_BACK_WORDS), at).map(shorten);
    if (isShellScript(before)) {
      if (!special && isPlainEverywhere(word)) continue;
      // Arguments, unlike variables, also reach a shell behind `sudo` or `docker run`. The word after
      // the script is its $0.
      const assignments = placeholders.map((one) => `${getVariable(one)}=$1; shift; `).join('');
      const { command } = substituteInShellCommand(quoteScript(word, findSpecial), '');
      words.splice(at, 2, assignments + command, words[at + 1] ?? 'sh', ...placeholders);
    } else if (special && isCode(before)) throw refuseCode(special, findSpecial);
  }
  return words;
}

/** Whether values without special characters can be written into the script as they are. */
function isPlainEverywhere(script: string): boolean {
  const marked = script.replace(PLACEHOLDER, MARK);
  return scanScript(marked).every(({ at, context }) => {
    // A value could be the line that ends a here-document.
    if (context === 'hereDocument' || context === 'literalHereDocument') return false;
    return isPlainWord('a', sliceBefore(marked, at), marked.charAt(at + 1));
  });
}

/** Returns the script with each placeholder in a place where the shell expands a variable. */
function quoteScript(script: string, findSpecial: FindSpecial): string {
  const placeholders = findPlaceholders(script);
  const marked = script.replace(PLACEHOLDER, MARK);
  const pieces = marked.split('');
  for (const [index, site] of scanScript(marked).entries()) {
    const { at, context } = site;
    const placeholder = placeholders[index]!;
    pieces[at] = placeholder;
    if (site.isComment) continue;
    requireText(marked, site, placeholder, findSpecial);
    if (context === 'singleQuotes') {
      for (const quoteAt of findQuotes(marked, at, placeholder, findSpecial)) pieces[quoteAt] = '"';
    } else if (context === 'arithmetic' || context === 'hereDocument') {
      // The usual expansion has quotes, which dash does not remove in arithmetic.
      if (placeholder === '{}') pieces[at] = `\${${getVariable(placeholder)}}`;
    }
    // The substitution would take the quotes of `'a '{}' b'` for a pair around the placeholder.
    else if (context === 'word' && marked[at - 1] === "'") pieces[at] = `"${placeholder}"`;
  }
  return pieces.join('');
}

function requireText(
  script: string,
  site: Site,
  placeholder: string,
  findSpecial: FindSpecial,
): void {
  const { context, commandAt, wordAt } = site;
  if (site.isEscaped)
    throw refuse(
      `${placeholder} follows \\ or $: remove that character, or write \\{\\} for braces`,
    );
  if (context === 'literalHereDocument')
    throw refuse(
      `${placeholder} is in a here-document that expands nothing: remove the quotes from its delimiter, or write { } for braces`,
    );
  if (findSpecial(placeholder) === undefined) return;
  const words = sliceBefore(script, wordAt, commandAt).trim().split(/\s+/).slice(-LOOK_BACK_WORDS);
  const isWholeWord = /^(["']?)\0\1($|[\s;&|)`])/.test(script.slice(wordAt, wordAt + 4));
  const isRun = context === 'hereDocument' ? runsInput(words) : !isWholeWord && isCode(words);
  const commandStart = script.slice(commandAt, Math.min(wordAt, commandAt + NEARBY_CHARACTERS));
  // Bash runs the commands that it finds in the value of a variable in arithmetic.
  if (isRun || context === 'arithmetic' || joinsArguments(commandStart))
    throw refuseCode(placeholder, findSpecial);
}

/**
 * Returns the offsets of the single quotes around `at`, if double quotes would mean the same. Other
 * text is probably a program or JSON, in which the braces may be meant as they are.
 */
function findQuotes(script: string, at: number, placeholder: string, findSpecial: FindSpecial) {
  const [open, close] = [script.lastIndexOf("'", at), script.indexOf("'", at)];
  const text = script.slice(open + 1, close);
  // Text with spaces may be a command for a program that we do not know.
  const mayBeCode =
    /[{}"$`\\]/.test(text) || (/\s/.test(text) && findSpecial(placeholder) !== undefined);
  if (close >= 0 && text.length <= NEARBY_CHARACTERS && !mayBeCode) return [open, close];
  throw refuse(
    `${placeholder} is inside single quotes: end them around it, as in 'a '${placeholder}' b', or write { } for braces. A script in the quotes can read the variable MESOZOO_VALUE`,
  );
}

function sliceBefore(text: string, at: number, from = 0): string {
  return text.slice(Math.max(from, at - NEARBY_CHARACTERS), at);
}

function refuseCode(placeholder: string, findSpecial: FindSpecial): MesozooError {
  const value = JSON.stringify(findSpecial(placeholder)!.slice(0, 100));
  return refuse(
    `${placeholder} is part of code, which would run the value ${value}: pass ${placeholder} as an argument of that code, or let it read the variable, as in "$MESOZOO_VALUE"`,
  );
}

function refuse(reason: string): MesozooError {
  return new MesozooError('BAD_REQUEST', `command: ${reason}`, { field: 'command' });
}
