/**
 * Finds the `{}` in an array's command that would not mean what its writer meant: one that a
 * well-known program replaces itself, and one in an array that has no values.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import { quoteShellWordIfNeeded } from '#protocol/core/shell-quote.ts';
import { findScript, MARK, type Site, scanScript } from '#protocol/core/shell-script.ts';
import { findPlaceholders, PLACEHOLDER } from '#protocol/tasks/arrays/array-values.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { isCode, isShellScript, LOOK_BACK_WORDS } from './interpreters.ts';

/** These bound the work on a command, which the leading master does in one turn. */
const NEARBY_CHARACTERS = 512;
const EXAMINED_MAX = 200;

const PROGRAM_START = String.raw`(?<![^\s/;&|(\`'"])`;
const XARGS_OPTIONS = String.raw`xargs(?:\s+(?:-[adELnPs]\s+[^\s-]\S*|-\S+)){0,16}?\s+'?`;
/** After each of these, the program replaces placeholders up to the end of its command. */
const REPLACERS = new RegExp(
  `${PROGRAM_START}(?:${[
    String.raw`(?<xargs>${XARGS_OPTIONS}(?:(?:-[0oprtx]*[Ii]\s*|--replace=)['"]?(?=\0)|(?:-[0oprtx]*i|--replace)\s))`,
    String.raw`(?<fd>fd(?:find)?(?:\s+[^\s;&|]+){0,16}?\s+(?:-[A-Za-z]*[xX]|--exec(?:-batch)?)\s)`,
    String.raw`(?<parallel>(?<=(?:^|[\n;&|(\`'"]|bin/|\b(?:do|then|else|time|nice|sudo) )[ \t]{0,16})parallel\s)`,
  ].join('|')})`,
  'g',
);
/** The words that begin and end a command of find, which may itself contain any shell syntax. */
const FIND_SYNTAX = new RegExp(
  String.raw`(?<find>${PROGRAM_START}g?find\s)|(?<begin>\s-(?:exec|ok)(?:dir)?(?=\s))|\\;|';'|";"|[\0}]['"]?\s+\\?\+|(?<mark>\0)`,
  'g',
);

interface Braces extends Site {
  readonly placeholder: string;
  /** The program that would replace them. */
  readonly program: string | undefined;
  /** The script with a `MARK` for each placeholder. */
  readonly script: string;
}

/** Throws BAD_REQUEST if the value would take the place of another program's placeholder. */
export function refuseForeignBraces(request: TaskRequest): void {
  const { placeholder, program } = listBraces(request).find((one) => one.program) ?? {};
  if (placeholder === undefined) return;
  const escaped = placeholder.replace(/[{}]/g, '\\$&');
  const form = request.command === undefined ? 'one shell command in quotes, with ' : '';
  throw refuse(
    'command',
    `${placeholder} may be meant for ${program}, but would become the element's value: write ${form}${escaped} for ${program}, and "$MESOZOO_VALUE" for the value`,
  );
}

/**
 * For an array without values, in which nothing replaces a placeholder. Throws BAD_REQUEST for one
 * that seems to stand for the index, and returns a warning for one that may be part of code.
 */
export function checkUnreplacedBraces(request: TaskRequest): string | undefined {
  const { array, output, artifacts = [] } = request;
  // A Slurm script means what it means under Slurm.
  if (array === undefined || array.values !== undefined || array.numbered) return undefined;
  const describe = (placeholder: string) => `${placeholder} is not replaced in an array of indices`;
  for (const [field, names] of Object.entries({
    output: [output?.stdout, output?.stderr],
    artifacts,
  })) {
    const [placeholder] = findPlaceholders(names.join('\n'));
    if (placeholder !== undefined)
      throw refuse(field, `${describe(placeholder)}: write %a for the index`);
  }
  const kept = listBraces(request)
    .filter(({ program, isEscaped }) => program === undefined && !isEscaped)
    .slice(0, EXAMINED_MAX);
  const mistaken = kept.find((one) => !isInCode(one));
  if (mistaken !== undefined)
    throw refuse(
      'command',
      `${describe(mistaken.placeholder)}: write $MESOZOO_INDEX in a shell command for the index, and { } or \\{\\} for braces`,
    );
  return kept[0] && `${describe(kept[0].placeholder)}; the index is in the variable MESOZOO_INDEX`;
}

function listBraces({ command, argv = [], container }: TaskRequest): Braces[] {
  if (command !== undefined) return scanBraces(command);
  const words = container?.entrypoint ? [container.entrypoint, ...argv] : argv;
  const scriptAt = findScript(words) ?? words.length;
  const others = words.toSpliced(scriptAt, 1).map(quoteShellWordIfNeeded).join(' ');
  return [words[scriptAt] ?? '', others].flatMap(scanBraces);
}

/** Leaves out comments. */
function scanBraces(text: string): Braces[] {
  const placeholders = findPlaceholders(text);
  if (placeholders.length === 0) return [];
  const script = text.replace(PLACEHOLDER, MARK);
  const ofFind = findMarksOfFind(script);
  const replacers = [...script.matchAll(REPLACERS)];
  let passed = 0;
  return scanScript(script).flatMap((site, index) => {
    const placeholder = placeholders[index]!;
    while (passed < replacers.length && getEnd(replacers[passed]!) <= site.at) passed += 1;
    const program =
      placeholder === '{}' && ofFind.has(site.at)
        ? 'find'
        : findReplacer(script, site, placeholder, replacers[passed - 1]);
    return site.isComment ? [] : { ...site, placeholder, program, script };
  });
}

function findMarksOfFind(script: string): Set<number> {
  const offsets = new Set<number>();
  let hasFind = false;
  let isInCommand = false;
  for (const { groups, index, 0: text } of script.matchAll(FIND_SYNTAX)) {
    if (isInCommand && text.startsWith(MARK)) offsets.add(index);
    if (groups!.find) hasFind = true;
    else if (!groups!.mark) isInCommand = hasFind && groups!.begin !== undefined;
  }
  return offsets;
}

/** `match` is the last of `REPLACERS` before the site. */
function findReplacer(
  script: string,
  { commandAt, wordAt }: Site,
  placeholder: string,
  match: RegExpExecArray | undefined,
): string | undefined {
  if (match === undefined || match.index < commandAt) return undefined;
  const { xargs, fd } = match.groups!;
  const before = script.slice(Math.max(match.index, wordAt - NEARBY_CHARACTERS), wordAt + 1);
  // The shell opens a redirection, and the program never sees its name.
  if (/[<>]\s*\S$/.test(before)) return undefined;
  if (xargs) return placeholder === '{}' ? 'xargs' : undefined;
  if (fd) return 'fd';
  return /\s:::|\s(-a|--arg-file)\s+\S$/.test(before) ? undefined : 'parallel';
}

function getEnd(match: RegExpExecArray): number {
  return match.index + match[0].length;
}

/** Whether the braces are in JSON, a here-document, or the code of a program other than a shell. */
function isInCode({ script, at, context, commandAt, wordAt }: Braces): boolean {
  if (context === 'hereDocument' || context === 'literalHereDocument') return true;
  const isJson = /"\s*:\s*$/.test(script.slice(Math.max(0, at - LOOK_BACK_WORDS), at));
  const before = script.slice(Math.max(commandAt, wordAt - NEARBY_CHARACTERS), wordAt);
  const words = before.trim().split(/\s+/).slice(-LOOK_BACK_WORDS);
  return isJson || (isCode(words) && !isShellScript(words));
}

function refuse(field: string, reason: string): MesozooError {
  return new MesozooError('BAD_REQUEST', `${field}: ${reason}`, { field });
}
