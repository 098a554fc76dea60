/**
 * The support bundle of `mesozoo debug`. It takes only files that are not meant to hold a secret,
 * and masks secrets in those as a second defence.
 */

import {
  chmodSync,
  constants,
  copyFileSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { isOutOfSpace } from '#runtime/storage/out-of-space.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { EXTERNAL_NATS_FILE } from '../core/paths.ts';

const ROOT = 'mesozoo-debug';
const DATA_FILES = ['{cluster,coords,processes}.json', '{logs,proxy}/*.log{,.[1-9]}'];
const PROC_FILES = ['{version,uptime,loadavg,meminfo,diskstats}', 'pressure/{cpu,io,memory}'];
const MASK = '[redacted]';
/** Masking a shorter value would garble the logs, and reveal the value by its context. */
const SECRET_LENGTH_MIN = 6;

const SECRET_PATTERNS = [
  /s_[0-9a-f]{36}|u_[0-9a-f]{40}|\bm_[\w-]{43}/g, // The secrets of the cluster, users and hosts
  /\bSU[A-Z2-7]{56}\b/g, // nkey seeds
  /mz1\.[\w-]{22}/g, // Join tokens
  /(?<=:\/\/)[^\s"/]+(?=@)/g, // Logins in URLs
  /(?<=:\/\/[^\s"]{1,2048}[?#])[^\s"\\]+/g, // Queries and fragments of URLs
  /(?<=\b(?:Basic|Bearer) )[\w+/.=-]{8,}/g,
  /-----BEGIN [A-Z ]*PRIVATE KEY-----[\w\s+/=\\]*/g,
];

/**
 * Writes a gzipped tar file that only its owner can read. Each of `reports` becomes `NAME.json`.
 * Resolves with a message for each file that was unreadable. Throws BAD_ARGUMENT if `file` exists
 * or cannot be written.
 */
export async function writeBundle(
  file: string,
  data: DataDirectory,
  reports: Readonly<Record<string, unknown>>,
  env: Readonly<Record<string, string | undefined>>,
): Promise<string[]> {
  const secrets = [...listConfiguredSecrets(data, env), ...SECRET_PATTERNS];
  const skipped: string[] = [];
  let work: string | undefined;
  const add = (name: string, text: string) => {
    const path = join(work!, ROOT, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(
      path,
      secrets.reduce<string>((rest, secret) => rest.replaceAll(secret, MASK), text),
    );
  };
  const addFiles = (patterns: string[], cwd: string, prefix: string) => {
    for (const name of globSync(patterns, { cwd })) {
      const text = readText(join(cwd, name));
      if (typeof text === 'string') add(prefix + name, text);
      else skipped.push(`${prefix}${name}: ${text.message}`);
    }
  };
  try {
    work = mkdtempSync(join(tmpdir(), `${ROOT}-`));
    addFiles(DATA_FILES, data.path, '');
    addFiles(PROC_FILES, '/proc', 'proc/');
    for (const [name, report] of Object.entries({ ...reports, skipped }))
      if (report !== undefined) add(`${name}.json`, `${JSON.stringify(report, null, 2)}\n`);
    const archive = join(work, 'archive');
    const { create } = await import('tar');
    await create({ file: archive, cwd: work, portable: true, gzip: true }, [ROOT]);
    chmodSync(archive, 0o600);
    copyFileSync(archive, file, constants.COPYFILE_EXCL);
    return skipped;
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    if (code === undefined) throw cause;
    const remedy = isOutOfSpace(cause)
      ? 'put it and TMPDIR on a disk with room'
      : 'name a new file in a writable directory';
    throw new MesozooError('BAD_ARGUMENT', `cannot write ${file} (${code}): ${remedy}`, { cause });
  } finally {
    if (work !== undefined) rmSync(work, { recursive: true, force: true });
  }
}

/**
 * Returns the secrets that an operator may have chosen, in any format, longest first. The files are
 * not parsed, because they may be damaged.
 */
function listConfiguredSecrets(
  data: DataDirectory,
  env: Readonly<Record<string, string | undefined>>,
): string[] {
  const find = (name: string, pattern: RegExp) =>
    String(readText(data.resolve(name))).match(pattern) ?? [];
  return [
    ...find('secrets.json', /(?<=:\s*")[^"]+/g),
    // The generations in the keyring's arrays.
    ...find('secrets.json', /(?<=[[,]\s*")[^"]+(?="\s*[,\]])/g),
    ...find('secrets.json', /\bs_\w+/g),
    ...find(EXTERNAL_NATS_FILE, /(?<="(?:password|token)": ").+(?=")/g),
    ...find('at-boot.env', /(?<=_SECRET=").+(?=")/g),
    ...Object.entries(env).flatMap(([name, value = '']) =>
      /^MESOZOO_\w+_SECRET$/.test(name) ? [value] : [],
    ),
  ]
    .filter(({ length }) => length >= SECRET_LENGTH_MIN)
    .sort((one, other) => other.length - one.length);
}

function readText(path: string): string | Error {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    return error as Error;
  }
}
