/** Reads `.creds` files and nkey seeds. */
import { readFileSync } from 'node:fs';
import { MesozooError } from '#protocol/core/errors.ts';
import { decodeText } from '../../basics/user-text.ts';
import type { KeyFile } from './servers.ts';

/** Only a `.creds` file has a `jwt`. Throws BAD_ARGUMENT, which quotes nothing from the file. */
export function readKeyFile({ kind, file }: KeyFile): { seed: Uint8Array; jwt?: string } {
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new MesozooError('BAD_ARGUMENT', `the ${kind} file ${file} cannot be read (${code})`);
  }
  const text = decodeText(bytes, file);
  const seed = /^\s*(SU[A-Z2-7]{56})\s*$/m.exec(text)?.[1];
  if (seed === undefined)
    throw new MesozooError('BAD_ARGUMENT', `${file} has no user's seed, which begins with "SU"`);
  if (kind === 'nkey') return { seed: Buffer.from(seed) };
  const jwt = /BEGIN NATS USER JWT-+\s+(\S+)/.exec(text)?.[1];
  if (jwt === undefined)
    throw new MesozooError('BAD_ARGUMENT', `${file} has no user's JWT: use it as an nkey instead`);
  return { seed: Buffer.from(seed), jwt };
}
