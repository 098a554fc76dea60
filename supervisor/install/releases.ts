/** Stores, unpacks and tests the packages of upgrades, in `releases/` of the data directory. */
import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, realpathSync } from 'node:fs';
import {
  cp,
  mkdir,
  mkdtemp,
  mkdtempDisposable,
  readFile,
  rename,
  rm,
  stat,
  statfs,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatVersions } from '#protocol/core/formats.ts';
import { MIB } from '#protocol/core/units.ts';
import { toExitCode } from '#runtime/process/exit-codes.ts';
import { programSources } from '#runtime/process/programs.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { INSTALLATION_BIN } from '../core/programs.ts';
import { findAddonDirectories, packInstallation } from './archives.ts';
import { CLI_FILE, getReleasePath, ownRoot } from './release-links.ts';

const TEST_RUN_MS = 60_000;
/** A staged release takes about seven times the size of its package. */
const EXPANSION_MAX = 10;
/** For the native programs, and for what the coords write meanwhile. */
const RESERVE_BYTES = 128 * MIB;
const run = promisify(execFile);

/** Reads a package, or packs a clone or an installation. Rejects with BAD_ARGUMENT. */
export async function readPackage(path: string): Promise<Buffer> {
  await using work = await mkdtempDisposable(join(tmpdir(), 'mesozoo-upgrade-'));
  try {
    if (!(await stat(path)).isDirectory()) return await readFile(path);
    await stat(join(path, CLI_FILE));
    return await readFile(await packInstallation(work.path, realpathSync(path)));
  } catch (cause) {
    throw new MesozooError(
      'BAD_ARGUMENT',
      `${path} is not a package, clone or installation of mesozoo (${(cause as Error).message})`,
    );
  }
}

/** Where a staged release keeps its package, which other hosts download. */
export function getPackagePath(data: DataDirectory, digest: string): string {
  return getReleasePath(data, `${digest}/.package.tgz`);
}

/**
 * Unpacks and tests a package, unless that has been done, and resolves with its version.
 * Rejects with UPGRADE_FAILED, and then keeps no file.
 */
export async function stageRelease(
  data: DataDirectory,
  digest: string,
  fetchPackage: () => Promise<Buffer>,
): Promise<string> {
  const root = getReleasePath(data, digest);
  if (existsSync(root)) return checkFormats(root);
  const content = await fetchPackage();
  if (hash('sha256', content) !== digest)
    throw new MesozooError('UPGRADE_FAILED', `the downloaded package lacks the SHA-256 ${digest}`);
  let work: string | undefined;
  try {
    await assertRoom(data, content.length);
    mkdirSync(getReleasePath(data), { recursive: true });
    chmodSync(getReleasePath(data), 0o755);
    work = await mkdtemp(`${root}.partial-`);
    await unpack(content, work);
    const version = await testRelease(work);
    // After a power failure, the host must start from these files.
    await run('sync', ['-f', work]);
    await rename(work, root);
    return version;
  } catch (cause) {
    if (cause instanceof MesozooError) throw cause;
    const { stderr, message } = cause as Error & { stderr?: string };
    // tar may print a line for every file.
    const [reason] = (stderr || message).trim().split('\n');
    throw new MesozooError('UPGRADE_FAILED', `cannot unpack the package: ${reason}`);
  } finally {
    if (work !== undefined) await rm(work, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** A full disk stops a coord, and hosts stage concurrently. Rejects with UPGRADE_FAILED. */
export async function assertRoom({ path }: DataDirectory, packageBytes: number): Promise<void> {
  const { bavail, bsize } = await statfs(path);
  const freeMib = Math.floor((bavail * bsize) / MIB);
  const neededMib = Math.ceil((EXPANSION_MAX * packageBytes + RESERVE_BYTES) / MIB);
  if (freeMib < neededMib)
    throw new MesozooError(
      'UPGRADE_FAILED',
      `${path} has ${freeMib} MiB free, but staging the release needs ${neededMib} MiB: free some space`,
    );
}

/** A package is platform-independent, so the running release supplies the native programs. */
async function unpack(content: Buffer, root: string): Promise<void> {
  const file = join(root, '.package.tgz');
  await writeFile(file, content);
  await run('tar', ['-xzf', file, '-C', root, '--strip-components=1', '--no-same-owner']);
  if (!existsSync(join(root, CLI_FILE))) throw new Error('it is not a package of mesozoo');
  const copy = async (source: string, name: string) =>
    existsSync(source) && cp(source, join(root, name), { recursive: true, dereference: true });
  for (const [name, source] of Object.entries(findAddonDirectories() ?? {}))
    await copy(source, `node_modules/${name}`);
  await copy(join(ownRoot, INSTALLATION_BIN), INSTALLATION_BIN);
  await mkdir(join(root, 'node_modules/node/bin'), { recursive: true });
  await symlink(process.execPath, join(root, 'node_modules/node/bin/node'));
  // The tasks of other accounts run some of these files.
  await run('chmod', ['-R', 'a+rX,go-w', root]);
}

/** Loads the supervisor and each server on this host's Node. Resolves with the release's version. */
async function testRelease(root: string): Promise<string> {
  await testProgram('supervisor', [join(root, CLI_FILE), 'up', '--help']);
  // A server that refuses an argument has loaded all of its code.
  const refusal = toExitCode(new MesozooError('BAD_ARGUMENT'));
  for (const kind of ['coord', 'master', 'agent'] as const) {
    const files = ['cli/launcher/run-server.cjs', programSources[kind]];
    await testProgram(kind, [...files.map((file) => join(root, file)), 'test-run'], refusal);
  }
  return checkFormats(root);
}

/** Asks the release in `root` whether it can run beside this one. Resolves with its version. */
async function checkFormats(root: string): Promise<string> {
  const args = [join(root, CLI_FILE), 'upgrade', '__check-formats', JSON.stringify(formatVersions)];
  const [version, formats] = await Promise.all([readVersion(root), testProgram('command', args)]);
  if (formats === '') return version;
  throw new MesozooError(
    'UPGRADE_FAILED',
    `${version} cannot run beside this release, because it needs other formats (${formats}): upgrade by one minor version at a time`,
  );
}

/** Runs the release in `root` to learn its version. Rejects with UPGRADE_FAILED. */
export function readVersion(root: string): Promise<string> {
  return testProgram(`command in ${root}`, [join(root, CLI_FILE), '--version']);
}

function testProgram(name: string, args: string[], exitCode = 0): Promise<string> {
  return new Promise((resolve, reject) =>
    execFile(process.execPath, args, { timeout: TEST_RUN_MS }, (error, stdout, stderr) => {
      const status = error?.signal ?? error?.code ?? 0;
      if (status === exitCode) return resolve(stdout.trim());
      const reason = /^\w*Error\b.*/m.exec(stderr)?.[0] ?? `exit status ${status}`;
      reject(
        new MesozooError('UPGRADE_FAILED', `the release's ${name} fails its test run (${reason})`),
      );
    }),
  );
}
