/**
 * Checks the text of the files that Compose reads. Compose takes an environment file only as UTF-8
 * with LF or CRLF. Otherwise it misreads the file, or quotes a line without naming the file.
 */
import { statSync } from 'node:fs';
import { MesozooError } from '#protocol/core/errors.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import { COMMENT_LINES, decodeText, findEncoding } from '#runtime/basics/user-text.ts';
import { readInputSync } from '../../core/bounded-input.ts';
import { documentLimit } from '../../tasks/jobs/document.ts';

type EnvFile = string | { readonly path: string };

/** Returns the paths of `env_file` in what `docker compose config --no-interpolate` has printed. */
export function listEnvFiles(output: string): string[] {
  const services: Record<string, { env_file?: EnvFile | EnvFile[] }> =
    tryRead(() => JSON.parse(output).services) ?? {};
  return Object.values(services)
    .flatMap(({ env_file = [] }) => env_file)
    .map((file) => (typeof file === 'string' ? file : file.path));
}

/** Leaves a missing file to Compose, and a pipe, which can be read only once. */
export function readRegularFile(path: string): Buffer {
  return (
    tryRead(() => statSync(path).isFile() && readInputSync(path, documentLimit)) || Buffer.of()
  );
}

/** Throws BAD_ARGUMENT. `unchecked` is as for `decodeText`. */
export function checkEnvFile(path: string, unchecked = COMMENT_LINES): void {
  const bytes = readRegularFile(path);
  const encoding = findEncoding(bytes);
  const refuse = (cause: string, remedy: string) =>
    new MesozooError('BAD_ARGUMENT', `${path} ${cause}, which Compose cannot read: ${remedy}`);
  if (encoding !== 'UTF-8') throw refuse(`is ${encoding} text`, 'save it as UTF-8');
  if (!bytes.includes('\n') && bytes.subarray(0, -1).includes('\r'))
    throw refuse('ends its lines with CR alone', 'save it with LF or CRLF');
  decodeText(bytes, path, unchecked);
}
