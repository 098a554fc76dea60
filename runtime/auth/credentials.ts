/** Mesos' credentials file: `{"credentials": [{"principal": …, "secret": …}]}`, or lines of `principal secret`. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { z } from 'zod';
import type { Credential } from '../../actors/shared/http/passwords.ts';
import { MesozooError } from '../../protocol/core/errors.ts';

const credentialsFile = z.object({
  credentials: z
    .array(z.object({ principal: z.string().regex(/^[^:]{1,256}$/), secret: z.string().min(1) }))
    .min(1),
});

/** Mesos' flags take `file:///path` too. */
export function credentialsPath(given: string): string {
  return resolve(given.replace(/^file:\/\//, ''));
}

/** Throws BAD_ARGUMENT, which repeats nothing of what the file holds. */
export function readCredentials(given: string): readonly Credential[] {
  const path = credentialsPath(given);
  let problem =
    'must hold {"credentials": [{"principal": "NAME", "secret": "PASSWORD"}]} or lines of "NAME PASSWORD", at least one, and no ":" in a name';
  try {
    const { data } = credentialsFile.safeParse(contentOf(readFileSync(path, 'utf8').trim()));
    if (data !== undefined) return data.credentials;
  } catch (error) {
    if (!(error instanceof SyntaxError))
      problem = `cannot be read (${(error as NodeJS.ErrnoException).code})`;
  }
  throw new MesozooError('BAD_ARGUMENT', `--credentials: ${path} ${problem}`);
}

function contentOf(text: string): unknown {
  if (/^[{[]/.test(text)) return JSON.parse(text);
  // A remark of one word must not become an account.
  const lines = text.split(/\s*\n\s*/).filter((line) => !line.startsWith('#'));
  const form = /^(?<principal>\S+)\s+(?<secret>\S+)$/;
  return { credentials: lines.map((line) => form.exec(line)?.groups) };
}
