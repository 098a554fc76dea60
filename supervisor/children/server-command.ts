/** Builds the command line that starts a coord, master or agent. */

import { availableParallelism } from 'node:os';
import { getProgramArgs } from '#runtime/process/programs.ts';

export type ServerKind = 'coord' | 'master' | 'agent';

/**
 * A young generation that fits the CPU cache. Compared with V8's default, a coord under load uses
 * 20 % less CPU and 25 % less memory; a master uses the same CPU and 30 MB less. Keep in step with
 * docker-compose.yml and `npm run bench -- scheduler`.
 */
const SMALL_YOUNG_GENERATION = ['--max-semi-space-size=8'];

/** An agent has no hot loops, and V8's top-tier compiler took an eighth of its CPU time. */
const QUICK_COMPILERS_ONLY = ['--max-opt=2'];

/**
 * Otherwise glibc keeps a malloc arena for each V8 thread and never trims them, which costs 7 MB.
 */
export const SERVER_ENV = { MALLOC_ARENA_MAX: '1' } as const;

export const NATS_ENV = {
  // With few CPUs, nats-server's threads mostly wake each other and take CPU time from its clients.
  GOMAXPROCS: String(Math.max(1, Math.floor(availableParallelism() / 2))),
  // The heap is so small that garbage collection, every 4 MB, took half the CPU under load. Keep in
  // step with docker-compose.yml.
  GOGC: '400',
};

/** Returns Node, its flags and the program. The caller appends the server's options. */
export function buildServerCommand(kind: ServerKind): [string, ...string[]] {
  const compilers = kind === 'agent' ? QUICK_COMPILERS_ONLY : [];
  return [process.execPath, ...SMALL_YOUNG_GENERATION, ...compilers, ...getProgramArgs(kind)];
}
