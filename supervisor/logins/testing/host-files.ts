/** Creates fake account files (passwd, nsswitch.conf, …) in a temporary directory. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { onTestFinished } from 'vitest';
import { Accounts } from '../accounts.ts';

/**
 * The keys of `files` are paths without the leading slash. The directory is removed after the test.
 * Its `getent` lists `etc/passwd`, and the file `homed` as a second source.
 */
export function createHostFiles(files: Readonly<Record<string, string>>) {
  const root = mkdtempSync(join(tmpdir(), 'mesozoo-accounts-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text, { mode: 0o755 });
  };
  write('getent', `#!/bin/sh\ncat '${root}/etc/passwd' '${root}/homed' | grep ":$2"`);
  for (const [path, text] of Object.entries(files)) write(path, text);
  return { accounts: new Accounts(root, join(root, 'getent')), write };
}

export function passwdLine(name: string, uid: number, shell = '/bin/bash'): string {
  return `${name}:x:${uid}:${uid}::/home/${name}:${shell}\n`;
}
