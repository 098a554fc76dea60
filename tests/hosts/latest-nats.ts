/** Builds the latest nats-server from its sources. As a script, it is a set-up step of `npm test`. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { which } from '../../supervisor/core/programs.ts';
import { FAST_GO_BUILD_FLAGS } from '../support/go.ts';

const VERSION = '2.15.3';
const directory = resolve(import.meta.dirname, '../../node_modules/.cache', `nats-${VERSION}`);

export const latestNats = { path: join(directory, 'nats-server'), version: VERSION };

/** Returns the reason if it cannot be built on this host. */
export async function ensureLatestNats(): Promise<string | undefined> {
  if (existsSync(latestNats.path)) return undefined;
  const go = which('go');
  if (go === undefined) return `building nats-server ${VERSION} requires go`;
  const source = `github.com/nats-io/nats-server/v2@v${VERSION}`;
  await promisify(execFile)(go, ['install', ...FAST_GO_BUILD_FLAGS, source], {
    env: { ...process.env, GOBIN: directory },
  });
  return undefined;
}

// Only the network namespace tests use it, and they need root.
if (import.meta.main && process.getuid?.() === 0)
  console.log((await ensureLatestNats()) ?? latestNats.path);
