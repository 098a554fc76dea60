/** What the tests between network namespaces need. Run by itself, this file is a step of `npm test`. */
import { execFile, execFileSync } from 'node:child_process';
import { existsSync, globSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { ensureNatsServer, which } from '../../supervisor/nats/nats-server.ts';
import { installPackages } from '../support/packages.ts';

const TODAYS_NATS = '2.15.3';
const todaysDirectory = resolve(
  import.meta.dirname,
  '../../node_modules/.cache',
  `nats-${TODAYS_NATS}`,
);

/** By a program of each. */
const packages = {
  ip: 'iproute2',
  nft: 'nftables',
  ping: 'iputils-ping',
  vde_switch: 'vde-switch',
  wirefilter: 'vde-wirefilter',
  faketime: 'faketime',
};

export interface NatsProgram {
  readonly path: string;
  readonly version: string;
}

export const natsPrograms = {
  /** The machine's own: on Debian 12, 2.9. */
  get debian(): NatsProgram {
    const path = which('nats-server')!;
    const version = /\d+\.\d+\.\d+/.exec(execFileSync(path, ['--version'], { encoding: 'utf8' }));
    return { path, version: version![0] };
  },
  today: { path: join(todaysDirectory, 'nats-server'), version: TODAYS_NATS },
};

/** The library that sets a process' clock off. */
export const fakeTime = () => globSync('/usr/lib/*/faketime/libfaketimeMT.so.1')[0]!;

/** Installs what is missing. Gives why the tests cannot run here, if so. */
export async function ensurePrograms(): Promise<string | undefined> {
  if (process.getuid?.() !== 0) return 'network namespaces need root';
  const areThere = () => Object.keys(packages).every((program) => which(program) !== undefined);
  if (!areThere() && !(await installPackages(Object.values(packages), areThere, console.log)))
    return `they need ${Object.values(packages).join(', ')}`;
  await ensureNatsServer(console.log);
  if (existsSync(natsPrograms.today.path)) return undefined;
  const go = which('go');
  if (go === undefined) return `nats-server ${TODAYS_NATS} is built with go`;
  // Go keeps what it has compiled, so only the first time on a machine takes minutes.
  const build = [go, 'install', `github.com/nats-io/nats-server/v2@v${TODAYS_NATS}`];
  await promisify(execFile)('nice', build, { env: { ...process.env, GOBIN: todaysDirectory } });
  return undefined;
}

if (import.meta.main) {
  const missing = await ensurePrograms();
  if (missing !== undefined) console.log(`No tests between network namespaces: ${missing}.`);
}
