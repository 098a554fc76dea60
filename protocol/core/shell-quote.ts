/** Quotes text for a POSIX shell. */

/** Wraps the text in single quotes, so that the shell reads it as one literal word. */
export function quoteShellWord(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}

/** Like `quoteShellWord`, but leaves harmless words unquoted. For commands that people read. */
export function quoteShellWordIfNeeded(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : quoteShellWord(text);
}
