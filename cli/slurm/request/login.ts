/** Decides whether a batch script gets its account's login environment, which login.pl reads on the node. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Options, Reader } from '../getopt.ts';
import type { Login } from '../prologue.ts';

/** Longer than the 8 s of sbatch(1): a busy node must not cost a job its profile. */
const DEFAULT_TIMEOUT_SECONDS = 60;
/** The variables that a job has even if they are not exported: from its agent, or its submitter. */
const DEFAULTED_VARIABLES = ['PATH', 'LANG', 'TMPDIR', 'HOME', 'USER', 'LOGNAME', 'SHELL'];

const loginOption: Reader<{ seconds: number; mode: string }> = {
  expected: '[SECONDS][S|L], such as 10L',
  read(text) {
    const match = /^(\d{0,6})([SL]?)$/.exec(text.toUpperCase());
    return match ? { seconds: Number(match[1]), mode: match[2]! } : undefined;
  },
};

/**
 * As in Slurm, every `--export` but ALL and NIL implies `--get-user-env`. `exported` has the
 * variables that the submitter has chosen. Throws BAD_ARGUMENT.
 */
export function planLogin(options: Options, exported: object): Login | undefined {
  const asked = options.read('get-user-env', loginOption);
  if (!asked && /^(ALL|NIL)$/i.test(options.get('export') ?? 'ALL')) return undefined;
  const defaulted = DEFAULTED_VARIABLES.filter((name) => !(name in exported));
  return {
    program: readFileSync(join(import.meta.dirname, 'login.pl'), 'utf8'),
    words: [
      String(asked?.seconds || DEFAULT_TIMEOUT_SECONDS),
      asked?.mode || 'L',
      defaulted.join(),
    ],
  };
}
