/**
 * Installs the programs that the network namespace tests need. As a script, it is a set-up step of
 * `npm test`.
 */
import { execFile, execFileSync } from 'node:child_process';
import { existsSync, globSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { which } from '../../supervisor/core/programs.ts';
import { ensureNatsServer } from '../../supervisor/nats/nats-server.ts';
import { installPackages } from '../support/packages.ts';

const LATEST_NATS = '2.15.3';
const latestDirectory = resolve(
  import.meta.dirname,
  '../../node_modules/.cache',
  `nats-${LATEST_NATS}`,
);

/** Debian packages, keyed by a program that each provides. */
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
  /** The system's nats-server: 2.9 on Debian 12. */
  get debian(): NatsProgram {
    const path = which('nats-server')!;
    const version = /\d+\.\d+\.\d+/.exec(execFileSync(path, ['--version'], { encoding: 'utf8' }));
    return { path, version: version![0] };
  },
  latest: { path: join(latestDirectory, 'nats-server'), version: LATEST_NATS },
};

/** Returns the path of libfaketime, which skews a process' clock. */
export const findLibfaketime = () => globSync('/usr/lib/*/faketime/libfaketimeMT.so.1')[0]!;

/** Installs missing programs. Returns the reason if the tests cannot run on this host. */
export async function ensurePrograms(): Promise<string | undefined> {
  if (process.getuid?.() !== 0) return 'network namespaces need root';
  const areInstalled = () => Object.keys(packages).every((program) => which(program) !== undefined);
  if (
    !areInstalled() &&
    !(await installPackages(Object.values(packages), areInstalled, console.log))
  )
    return `they need ${Object.values(packages).join(', ')}`;
  await ensureNatsServer(console.log);
  if (existsSync(natsPrograms.latest.path)) return undefined;
  const go = which('go');
  if (go === undefined) return `building nats-server ${LATEST_NATS} requires go`;
  // Go caches its builds, so only the first run on a host takes minutes.
  const build = [go, 'install', `github.com/nats-io/nats-server/v2@v${LATEST_NATS}`];
  await promisify(execFile)('nice', build, { env: { ...process.env, GOBIN: latestDirectory } });
  return undefined;
}

if (import.meta.main) {
  const missing = await ensurePrograms();
  if (missing !== undefined) console.log(`Skipping the network namespace tests: ${missing}.`);
}
