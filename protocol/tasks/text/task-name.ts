/** Derives the name of a task that has none, on the command line and in the web UI. */

const INTERPRETER = /^(sh|bash|python[\d.]*|node|perl|ruby|Rscript|julia)$/;

/** The default name of a task: the program that it runs or, for an interpreter, the script or module. */
export function deriveTaskName(words: readonly string[]): string {
  const tokens = words.join(' ').trim().split(/\s+/);
  while (/^(env$|[A-Za-z_]\w*=)/.test(tokens[0] ?? '')) tokens.shift();
  const [program = '', first = '', second = ''] = tokens;
  const name = toTaskName(program) || 'task';
  if (!INTERPRETER.test(name)) return name;
  if (first === '-m') return toTaskName(second) || name;
  // Options, redirections and placeholders such as `{}` do not name a script.
  return (/^[\w./~]/.test(first) && toTaskName(first)) || name;
}

/** The last component of a path, reduced to the characters that a task name allows. */
function toTaskName(path: string): string {
  return (path.split('/').findLast((part) => part !== '') ?? '')
    .replace(/[^A-Za-z0-9._-]+/g, '-')
    .replace(/^[^A-Za-z0-9]+/, '')
    .slice(0, 63);
}
