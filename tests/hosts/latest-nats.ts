/** Builds the latest nats-server from its sources. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { FAST_GO_BUILD_FLAGS, findGo } from '../support/go.ts';

const VERSION = '2.15.3';
const directory = resolve(import.meta.dirname, '../../node_modules/.cache', `nats-${VERSION}`);

export const latestNats = { path: join(directory, 'nats-server'), version: VERSION };

export async function ensureLatestNats(): Promise<void> {
  if (existsSync(latestNats.path)) return;
  const source = `github.com/nats-io/nats-server/v2@v${VERSION}`;
  await promisify(execFile)(findGo()!, ['install', ...FAST_GO_BUILD_FLAGS, source], {
    env: { ...process.env, GOBIN: directory },
  });
}
