/**
 * Installs the prerequisites of table.ts, by one rule: it prints what it will do, and installs
 * system packages only as root or when the user has allowed sudo.
 */
import { globSync } from 'node:fs';
import { which } from '#supervisor/core/programs.ts';
import { addUnpackedProgramsToPath, installPackages, UNPACKED_ROOT, unpack } from './debian.ts';
import { type Evidence, type PrerequisiteName, prerequisites } from './table.ts';

/** Downloads and builds also take cpu time, so only a few run at once. */
const DOWNLOADS_AT_ONCE = 3;

/** The prerequisites that one test file or script needs together. */
type Needs = readonly PrerequisiteName[];
/** The remedy for each prerequisite that is still missing. */
export type Remedies = Map<PrerequisiteName, string>;

/**
 * Installs what is missing for each of `needs`, except for those that could not run anyway. With
 * `maySudo`, an ordinary user is asked for the password by sudo.
 */
export async function installPrerequisites(
  needs: readonly Needs[],
  { maySudo = false } = {},
): Promise<Remedies> {
  addUnpackedProgramsToPath();
  const remedies: Remedies = new Map();
  const record = (name: PrerequisiteName, remedy: string | undefined) => {
    if (remedy !== undefined) remedies.set(name, remedy);
  };
  const listUseful = () => [
    ...new Set(needs.filter((names) => !names.some((name) => remedies.has(name))).flat()),
  ];
  for (const name of new Set(needs.flat())) record(name, prerequisites[name].explainMissing?.());

  const hasApt = which('apt-get') !== undefined;
  const mayInstall = hasApt && (maySudo || process.getuid?.() === 0);
  if (!mayInstall)
    for (const name of listUseful()) record(name, explainPackages(listMissing([name], 'packages')));
  const packages = listMissing(listUseful(), 'packages');
  const unpacked = hasApt ? listMissing(listUseful(), 'unpacked') : [];
  announce('Installing these Debian packages on this host', packages);
  announce('Unpacking these Debian packages into node_modules/.cache', unpacked);
  const needsApt = (name: PrerequisiteName) => prerequisites[name].packages !== undefined;
  // apt uses only one core.
  const earlyDownloads = downloadAll(
    listUseful().filter((name) => !needsApt(name)),
    record,
  );
  if (mayInstall && packages.length + unpacked.length > 0)
    await installPackages(packages).catch(printError);
  if (unpacked.length > 0) await unpack(UNPACKED_ROOT, ...unpacked).catch(printError);
  for (const name of listUseful()) record(name, explainMissing(name));
  await Promise.all([earlyDownloads, downloadAll(listUseful().filter(needsApt), record)]);
  return remedies;
}

/** For benchmarks and other scripts: installs the prerequisites, or exits with 69 and the remedy. */
export async function requirePrerequisites(...names: PrerequisiteName[]): Promise<void> {
  const remedies = await installPrerequisites([names]);
  for (const [name, remedy] of remedies) console.error(`Missing ${name}: ${remedy}.`);
  if (remedies.size > 0) process.exit(69);
}

/** Returns the remedy if the host lacks the prerequisite. Its download is not checked. */
export function explainMissing(name: PrerequisiteName): string | undefined {
  const packages = [...listMissing([name], 'packages'), ...listMissing([name], 'unpacked')];
  return prerequisites[name].explainMissing?.() ?? explainPackages(packages);
}

function explainPackages(packages: readonly string[]): string | undefined {
  return packages.length === 0 ? undefined : `install Debian's ${packages.join(', ')}`;
}

function listMissing(names: Needs, kind: 'packages' | 'unpacked'): string[] {
  const packages = names.flatMap((name) => Object.entries(prerequisites[name][kind] ?? {}));
  return [...new Set(packages.filter(([, each]) => !isPresent(each)).map(([name]) => name))];
}

function isPresent(evidence: Evidence): boolean {
  if (typeof evidence === 'function') return evidence();
  return evidence.startsWith('/') ? globSync(evidence).length > 0 : which(evidence) !== undefined;
}

async function downloadAll(
  names: Needs,
  record: (name: PrerequisiteName, remedy: string | undefined) => void,
): Promise<void> {
  const downloads = names.filter((name) => prerequisites[name].download !== undefined);
  announce(
    'Downloading or building, unless cached',
    downloads.map((name) => prerequisites[name].download![0]),
  );
  const runDownloads = async () => {
    for (let name = downloads.shift(); name !== undefined; name = downloads.shift())
      record(name, await download(name));
  };
  await Promise.all(Array.from({ length: DOWNLOADS_AT_ONCE }, runDownloads));
}

/** Resolves with the remedy if the download fails. */
async function download(name: PrerequisiteName): Promise<string | undefined> {
  const [description, run] = prerequisites[name].download!;
  const startedMs = performance.now();
  try {
    await run();
    console.log(
      `Ready after ${Math.round((performance.now() - startedMs) / 1000)} s: ${description}`,
    );
    return undefined;
  } catch (error) {
    printError(error as Error);
    return `preparing ${description} failed; its error is above`;
  }
}

function announce(action: string, items: readonly string[]): void {
  if (items.length > 0) console.log(`${action}:\n${items.map((each) => `  ${each}`).join('\n')}`);
}

function printError(error: Error): void {
  console.error(error.message);
}
