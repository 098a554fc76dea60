/** Finds the programs of examples/stack/ that Debian does not put on the PATH. */
import { globSync } from 'node:fs';
import { dirname } from 'node:path';
import { UNPACKED_ROOT } from '../../prerequisites/debian.ts';

/** Returns the directory of `postgres` and `initdb`, whether they are installed or only unpacked. */
export function findPostgresDirectory(): string | undefined {
  const roots = ['', UNPACKED_ROOT];
  const [program] = roots.flatMap((root) => globSync(`${root}/usr/lib/postgresql/*/bin/postgres`));
  return program && dirname(program);
}
