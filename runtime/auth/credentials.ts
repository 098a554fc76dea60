/**
 * Reads a Mesos credentials file: `{"credentials": [{"principal": …, "secret": …}]}`, or lines of
 * `principal secret`.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { z } from 'zod';
import type { Credential } from '#actors/shared/http/passwords.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { COMMENT_LINES, decodeText } from '../basics/user-text.ts';

const credentialsFile = z.object({
  credentials: z
    .array(z.object({ principal: z.string().regex(/^[^:]{1,256}$/), secret: z.string().min(1) }))
    .min(1),
});

/** Like Mesos' flags, this also accepts `file:///path`. */
export function resolveCredentialsPath(location: string): string {
  return resolve(location.replace(/^file:\/\//, ''));
}

/** Throws BAD_ARGUMENT; the message never quotes the file's content. */
export function readCredentials(location: string): readonly Credential[] {
  const path = resolveCredentialsPath(location);
  let reason =
    'must contain {"credentials": [{"principal": "NAME", "secret": "PASSWORD"}]} or lines of "NAME PASSWORD", with at least one entry and no ":" in a name';
  try {
    const text = decodeText(readFileSync(path), `--credentials: ${path}`, COMMENT_LINES);
    const { data } = credentialsFile.safeParse(parseContent(text.trim()));
    if (data !== undefined) return data.credentials;
  } catch (error) {
    if (error instanceof MesozooError) throw error;
    if (!(error instanceof SyntaxError))
      reason = `cannot be read (${(error as NodeJS.ErrnoException).code})`;
  }
  throw new MesozooError('BAD_ARGUMENT', `--credentials: ${path} ${reason}`);
}

function parseContent(text: string): unknown {
  if (/^[{[]/.test(text)) return JSON.parse(text);
  // Otherwise a one-word comment would be parsed as a credential.
  const lines = text.split(/\s*\n\s*/).filter((line) => !line.startsWith('#'));
  const pattern = /^(?<principal>\S+)\s+(?<secret>\S+)$/;
  return { credentials: lines.map((line) => pattern.exec(line)?.groups) };
}
