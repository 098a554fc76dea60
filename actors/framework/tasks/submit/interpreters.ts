/** Recognizes the arguments that well-known programs run as code. */
import { findScript } from '#protocol/core/shell-script.ts';

/** How many words before an argument are searched for its program. */
export const LOOK_BACK_WORDS = 16;

/** An interpreter with its options. Few of those are followed by a value. */
const INTERPRETER = `(^|[ /])(${[
  String.raw`((ba|da|a|k|z|fi|t?c)?sh|php|lua|R|Rscript|julia)( -\S*)*`,
  String.raw`python[\d.]*( -[WX] [^- ]\S*| -\S*)*`,
  String.raw`(perl|ruby|node)( -[Ir] [^- ]\S*| -\S*)*`,
].join('|')})`;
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
/** These run the first of their arguments that is no option, number or assignment. */
const WRAPPER = /(^|\/)(sudo|env|command|nice|timeout|stdbuf|setsid|sshpass|srun|xargs)$/;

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
  return JOINER.test(text) || isWrappedSsh(text.split(' '));
}

/** In `sudo rsync -e ssh` or `nice grep ssh`, the arguments are not ssh's. */
function isWrappedSsh(words: readonly string[]): boolean {
  const sshAt = words.findIndex((word) => /(^|bin\/)ssh$/.test(word));
  const wrapperAt = words.findIndex((word) => WRAPPER.test(word));
  if (wrapperAt < 0 || sshAt < wrapperAt) return false;
  const wrapping = words.slice(wrapperAt, sshAt);
  return wrapping.every(
    (word, at) => WRAPPER.test(word) || /^[-\d]|=/.test(word) || wrapping[at - 1]!.startsWith('-'),
  );
}
