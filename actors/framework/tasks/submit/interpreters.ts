/** Recognizes the arguments that well-known programs run as code. */
import { findScript } from '#protocol/core/shell-script.ts';

/** How many words before an argument are searched for its program. */
export const LOOK_BACK_WORDS = 16;

const INTERPRETER = String.raw`(^|[ /])((ba|da|a|k|z|fi|t?c)?sh|python[\d.]*|perl|ruby|node|php|lua|R|Rscript|julia)( -[WXIr] [^- ]\S*| -\S*)*`;
/** These take the code from an option, or as their first operand. */
const BEFORE_CODE = [
  `${INTERPRETER} (-[A-Za-z]*[ceE]|--eval)`,
  String.raw`(^|[ /])(su|runuser|flock|script|psql)( \S+)* (-l?c|--command)`,
  String.raw`(^|[ /])(node( -\S*)* (-p|--print)|php( -\S*)* -r)`,
  String.raw`(^|[ /])[gm]?awk( -[Fv] ?\S+)*`,
].map((source) => new RegExp(`${source}$`));
const BEFORE_INPUT = new RegExp(`${INTERPRETER}$`);
/** These hand all of their arguments to a shell. */
const JOINER =
  /^((\w+=\S*|[!{]|if|then|else|do|while|until|exec|env|time|nohup|sudo|timeout \S+) )*(\S*\/)?(eval|let|trap|ssh|watch)( |$)/;
/** These may have any options before the program. In `rsync -e ssh`, the arguments are not ssh's. */
const WRAPPED_SSH =
  /^(?!.*rsync )(?=(.*[ /])?(sudo|env|command|nice|timeout|stdbuf|setsid|sshpass|srun|xargs) ).* (\S*bin\/)?ssh( |$)/;

/** Whether the argument after `words` is the script of a POSIX shell, also behind `sudo` or the like. */
export function isShellScript(words: readonly string[]): boolean {
  return words.some((_, at) => findScript(words.slice(at)) === words.length - at);
}

/** Whether the argument after `words` is a program's code. */
export function isCode(words: readonly string[]): boolean {
  return isShellScript(words) || BEFORE_CODE.some((pattern) => pattern.test(words.join(' ')));
}

/** Whether the command that `words` are runs its input as code. */
export function runsInput(words: readonly string[]): boolean {
  return BEFORE_INPUT.test(words.join(' '));
}

/** Whether the command that begins with this text parses its arguments once more. */
export function joinsArguments(commandStart: string): boolean {
  const text = commandStart.trim().replace(/\s+/g, ' ');
  return JOINER.test(text) || WRAPPED_SSH.test(text);
}
