/** Builds the latest nats-server and the `nats` command from their sources. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { FAST_GO_BUILD_FLAGS, findGo } from '../support/go.ts';

const [VERSION, COMMAND_VERSION] = ['2.15.3', '0.5.0'];
const [SERVER, COMMAND] = ['github.com/nats-io/nats-server/v2', 'github.com/nats-io/natscli'];
const cache = resolve(import.meta.dirname, '../../node_modules/.cache');
const directory = join(cache, `nats-${VERSION}-cli-${COMMAND_VERSION}`);

export const latestNats = { path: join(directory, 'nats-server'), version: VERSION };
export const natsCommandPath = join(directory, 'nats');

/**
 * For a test file that invites hosts, which Debian 12's nats-server is refused for. The clusters that
 * it starts afterwards find the latest one on their PATH.
 */
export async function useLatestNats(): Promise<void> {
  await ensureLatestNatsServer();
  process.env.PATH = `${directory}:${process.env.PATH}`;
}

let serverBuild: Promise<void> | undefined;

/** Most tests need only the server, and the command has many more dependencies to compile. */
export function ensureLatestNatsServer(): Promise<void> {
  serverBuild ??= build(SERVER, latestNats.path);
  return serverBuild;
}

export async function ensureLatestNats(): Promise<void> {
  await ensureLatestNatsServer();
  await build(`${COMMAND}/nats`, natsCommandPath);
}

async function build(goPackage: string, path: string): Promise<void> {
  if (existsSync(path)) return;
  mkdirSync(directory, { recursive: true });
  // The command contains the server. As parts of one module, they compile it only once.
  writeFileSync(
    join(directory, 'go.mod'),
    `module programs\ngo 1.27\nrequire ${SERVER} v${VERSION}\nrequire ${COMMAND} v${COMMAND_VERSION}\n`,
  );
  const install = ['install', '-mod=mod', ...FAST_GO_BUILD_FLAGS, goPackage];
  await promisify(execFile)(findGo()!, install, {
    cwd: directory,
    env: { ...process.env, GOBIN: directory, GOGC: '400' },
  });
}
