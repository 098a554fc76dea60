/** Splits a command line into words as a shell would. The last word is the one being completed. */

/** Removes quotes and backslashes. An unclosed quote extends to the end of the line. */
export function splitShellWords(line: string): string[] {
  const words: string[] = [];
  let word = '';
  let isOpen = false;
  let quote = '';
  for (let index = 0; index < line.length; index++) {
    const character = line[index]!;
    if (quote === '' && /\s/.test(character)) {
      if (isOpen) words.push(word);
      word = '';
      isOpen = false;
      continue;
    }
    isOpen = true;
    if (character === '\\' && quote !== "'") word += line[++index] ?? '';
    else if (quote === '' && (character === '"' || character === "'")) quote = character;
    else if (character === quote) quote = '';
    else word += character;
  }
  return [...words, word];
}

/** Escapes a word for bash, outside of quotes. */
export function escapeForShell(word: string): string {
  return word.replace(/[^A-Za-z0-9_./:=,@%+-]/g, '\\$&');
}
