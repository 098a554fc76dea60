/** Builds a real earlier release from Git's history, once for each clone. */
import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { findAddonDirectories, packInstallation } from '#supervisor/install/archives.ts';
import { ensureNode24 } from '#tests/support/node-24.ts';

const COMMITS = {
  '1.0.0': 'f6744b8a7908c18c8222beb7bc757e9e0b561d20',
  '1.1.0': '7dc58e4b279f2efba8d500109f4aa4a2d3a99830',
  '1.2.0': 'a7c812a9c11b1d310d01c214b39867e3253ccb40',
  '1.3.0': '1aafb4e8d77d3941edddac513da5e84c722a642f',
  '1.4.0': '0f09dac482484d93d4e2e51481e2497efdc039c1',
  '1.5.0': '7b3c06b19cf07298cae5da4b7fe9f88e3b63c2c6',
};
export type EarlierRelease = keyof typeof COMMITS;
/** Oldest first. */
export const EARLIER_RELEASES = Object.keys(COMMITS) as EarlierRelease[];
/** The release from which this checkout can be upgraded without a stop. */
export const PREVIOUS_RELEASE = '1.5.0';

const root = resolve(import.meta.dirname, '../../..');
const run = promisify(execFile);

export interface BuiltRelease {
  /** What `npm pack` made of the release. */
  readonly packageFile: string;
  /** The directory of that package, installed. Its command is `cli/mesozoo`. */
  readonly installation: string;
}

/** Rejects with the command that fetches the commit, if the clone lacks it. */
export async function buildEarlierRelease(release: EarlierRelease): Promise<BuiltRelease> {
  const parent = join(root, 'node_modules/.cache/mesozoo-releases');
  const cached = join(parent, COMMITS[release]);
  if (!existsSync(cached)) {
    mkdirSync(parent, { recursive: true });
    const partial = mkdtempSync(`${cached}.partial-`);
    try {
      renameSync(await pack(release, partial), join(partial, 'package.tgz'));
      await install(
        partial,
        release === PREVIOUS_RELEASE ? process.execPath : await ensureNode24(),
      );
      // Another test may have built it meanwhile.
      if (!existsSync(cached)) renameSync(partial, cached);
    } finally {
      rmSync(partial, { recursive: true, force: true });
    }
  }
  // The launcher recognizes its programs by their real paths.
  const installation = realpathSync(join(cached, 'package'));
  return { packageFile: join(cached, 'package.tgz'), installation };
}

/** Packs this checkout and installs it in the empty `directory`. Returns the package's directory. */
export async function installCheckout(directory: string): Promise<string> {
  renameSync(await packInstallation(directory, root), join(directory, 'package.tgz'));
  await install(directory, process.execPath);
  return realpathSync(join(directory, 'package'));
}

/** Maps the number of a release to its commit, and leaves any other Git revision as it is. */
export function resolveRevision(revision: string): string {
  return COMMITS[revision as EarlierRelease] ?? revision;
}

/** Writes the files of the release's commit into `directory`. Rejects as `buildEarlierRelease`. */
export async function extractSources(release: EarlierRelease, directory: string): Promise<void> {
  const commit = COMMITS[release];
  // CI may run as another account than the one that made the clone.
  const git = (...args: string[]) => run('git', ['-c', 'safe.directory=*', ...args], { cwd: root });
  await git('cat-file', '-e', `${commit}^{commit}`).catch((cause: unknown) => {
    const remedy = `git fetch --depth=1 origin ${commit}`;
    throw new Error(`this clone lacks the commit of release ${release}: run "${remedy}"`, {
      cause,
    });
  });
  await git('archive', '--output', join(directory, 'source.tar'), commit);
  await run('tar', ['-xf', 'source.tar'], { cwd: directory });
  rmSync(join(directory, 'source.tar'));
  mkdirSync(join(directory, '.git'));
  writeFileSync(join(directory, '.git/HEAD'), commit);
}

async function pack(release: EarlierRelease, destination: string): Promise<string> {
  // Not in the cache, because Node strips no types inside node_modules.
  const clone = mkdtempSync(join(tmpdir(), `mesozoo-${release}-`));
  try {
    await extractSources(release, clone);
    return await packInstallation(destination, clone);
  } finally {
    rmSync(clone, { recursive: true, force: true });
  }
}

/** Like `npm install -g`, with this clone's native library. */
async function install(directory: string, node: string): Promise<void> {
  await run('tar', ['-xzf', 'package.tgz'], { cwd: directory });
  const modules = join(directory, 'package/node_modules');
  for (const [name, source] of Object.entries(findAddonDirectories() ?? {}))
    cpSync(source, join(modules, name), { recursive: true });
  mkdirSync(join(modules, 'node/bin'), { recursive: true });
  symlinkSync(node, join(modules, 'node/bin/node'));
  await run('chmod', ['-R', 'a+rX', directory]);
}
