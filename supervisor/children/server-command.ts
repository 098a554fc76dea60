/** How a coord, a master or an agent is started on this machine. */
import { programStart } from '../../runtime/process/programs.ts';

export type ServerKind = 'coord' | 'master' | 'agent';

/**
 * A young generation that fits the processor's cache: a fifth less work under load than with V8's own choice, and a
 * quarter less memory, for a coord. A master works as much as without, in 30 MB less. As in docker-compose.yml and
 * `npm run bench:scheduler`.
 */
const SMALL_YOUNG_GENERATION = ['--max-semi-space-size=8'];

/** An agent has no hot loops: V8's best compiler took an eighth of its time. */
const QUICK_COMPILERS_ONLY = ['--max-opt=2'];

/** The C library would keep a heap for each of V8's threads, and never give its end back: 7 MB. As in cli/quick.cjs. */
export const SERVER_ENV = { MALLOC_ARENA_MAX: '1' } as const;

/** Node, its flags and the program; the server's own options follow. */
export function serverCommand(kind: ServerKind): [string, ...string[]] {
  const compilers = kind === 'agent' ? QUICK_COMPILERS_ONLY : [];
  return [process.execPath, ...SMALL_YOUNG_GENERATION, ...compilers, ...programStart(kind)];
}
