/** Runs a case against Slurm or mesozoo, and normalizes what it prints. */

import { execFile } from 'node:child_process';
import { chmodSync, mkdtempSync, readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { deriveHostName } from '#supervisor/hosts/model/enrollment.ts';

/** Both clusters have the nodes n1 and n2, of this size. */
export const NODE = { cpus: 16, memMiB: 32_768, gpus: 2 };
/** Both number their jobs from here, so that no other number in an output looks like a job id. */
export const FIRST_JOB_ID = 700_001;

export interface System {
  /** The cases' working directories are created in this one. */
  readonly directory: string;
  readonly env: Readonly<Record<string, string>>;
  /** Bash functions. `finish JOB...` must wait until the jobs have ended. */
  readonly functions: string;
  readonly account: { readonly name: string; readonly uid?: number; readonly gid?: number };
}

const FUNCTIONS = readFileSync(join(import.meta.dirname, 'functions.sh'), 'utf8');
const TIMEOUT_SECONDS = 280;

/** Resolves with stdout and stderr in one text. A script that hangs ends with `[timed out]`. */
export function runCase(system: System, script: string): Promise<string> {
  const { name, uid, gid } = system.account;
  const cwd = mkdtempSync(join(system.directory, 'case-'));
  chmodSync(cwd, 0o777);
  const env = { ...system.env, HOME: cwd, USER: name, LANG: 'C.UTF-8', TZ: 'UTC' };
  const words = [
    '-k5',
    `${TIMEOUT_SECONDS}`,
    'bash',
    '-c',
    `${FUNCTIONS}${system.functions}\n${script}\n:`,
  ];
  return new Promise((resolve) => {
    const child = execFile('timeout', words, { cwd, env, uid, gid }, (error, stdout) =>
      resolve(normalize(`${stdout}${error ? '[timed out]' : ''}`, cwd, name)),
    );
    child.stdin!.end();
  });
}

/**
 * Replaces ids, times, hosts, users and paths. Ids and times keep their width, so that columns are
 * still compared. Times in the 2040s are the cases' own, and stay.
 */
function normalize(output: string, directory: string, user: string): string {
  const ids: string[] = [];
  const toPlaceholder = (id: string) => {
    if (!ids.includes(id)) ids.push(id);
    return `<job${(ids.indexOf(id) + 1).toString(36)}>`;
  };
  return output
    .replaceAll(directory, '<directory>')
    .replace(/(?<![1-9])70\d{4}(?!\d)/g, toPlaceholder)
    .replace(/\b20(?!4)\d\d-\d\d-\d\dT\d\d:\d\d:\d\d/g, '<yyyy-mm-ddThh:mm:>')
    .replace(/^\w{3} \w{3} \d\d \d\d:\d\d:\d\d \d{4}$/gm, '<day month dd hh:mm:ss yyyy>')
    .replace(/(?<=error: | ON )n[12]\b/g, '<node>')
    .replace(/(?<=slurmstepd)-n[12]/g, '')
    .replace(new RegExp(`\\b(${hostname()}|${deriveHostName(hostname())})\\b`, 'g'), '<host>')
    .replace(new RegExp(`( ?) *\\b(?:${user}|${user.slice(0, 8)})\\b( ?) *`, 'g'), '$1<user>$2')
    .replace(/ +$/gm, (spaces) => '·'.repeat(spaces.length))
    .trimEnd();
}
