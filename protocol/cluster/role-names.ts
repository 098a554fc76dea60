/** Names of roles, as Mesos has them: parts between slashes, each with what a file's name could have. */

/** What nobody names: `*`, and queues of before that can be no role, are this one too. */
export const DEFAULT_ROLE = 'default';
const LENGTH_MAX = 128;
const DEPTH_MAX = 16;

/** The role that a queue is, and all above it, from the top: `a/b` is `a`, `a/b`. What can be no role is the default one. */
export function rolesDownTo(queue: string): readonly string[] {
  const role = queue === '*' || roleProblem(queue) !== undefined ? DEFAULT_ROLE : queue;
  const parts = role.split('/');
  return parts.map((_, index) => parts.slice(0, index + 1).join('/'));
}

/** Under its one name. */
export function roleNamed(name: string): string {
  return name === '*' ? DEFAULT_ROLE : name;
}

/** What is wrong with it, in words, or undefined. `*` is no name here: it stands for the default role. */
export function roleProblem(name: string): string | undefined {
  if (name === '') return 'the name of a role is empty';
  if (name.length > LENGTH_MAX) return `the name of a role has more than ${LENGTH_MAX} characters`;
  const parts = name.split('/');
  if (parts.length > DEPTH_MAX) return `a role lies more than ${DEPTH_MAX} roles deep`;
  for (const part of parts) {
    if (part === '') return 'a role neither begins nor ends with "/", nor has it two in a row';
    if (part === '.' || part === '..') return 'no part of a role is "." or ".."';
    if (part.startsWith('-')) return 'no part of a role begins with "-"';
    if (part.includes('*')) return 'no role has "*" in its name';
    if (/[\s\\\p{C}]/u.test(part)) return 'a role has no spaces, backslashes or control characters';
  }
  return undefined;
}
