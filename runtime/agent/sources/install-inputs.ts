/** Selects the files of a source that its install sees (docs/design/agents.md#installs). */
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { tryRead } from '../../basics/try-read.ts';
import type { SourceCache } from './cache.ts';
import {
  encodeHeader,
  encodeManifestEntry,
  type ManifestEntry,
  parseManifest,
} from './manifest.ts';
import { isSliceOver, waitForSlice } from './time-slices.ts';

const DEFAULT_PATTERNS = [
  ...[
    ...['package.json', 'package-lock.json', 'npm-shrinkwrap.json', '.npmrc'],
    ...['pnpm-lock.yaml', 'pnpm-workspace.yaml', '.pnpmfile.?js', 'patches/*.patch'],
    ...['yarn.lock', '.yarnrc', '.yarnrc.yml', '.nvmrc', '.node-version'],
    ...['pyproject.toml', 'uv.lock', 'uv.toml', '.python-version', 'pylock*.toml', 'poetry.lock'],
    ...['*requirements*.txt', 'requirements/*.txt', 'constraints*.txt', 'setup.cfg'],
    ...['*.tgz', '*.whl'],
  ].map((pattern) => `**/${pattern}`),
  'setup.py',
];
/** Package managers expand `${NAME}` in these files. */
const EXPANDED_FILE = /(^|\/)(\.npmrc|\.yarnrc\.yml|pnpm-workspace\.yaml|[^/]*\.txt)$/;
const EXPANDED_BYTES_MAX = 128 * 1024;
/** A Python project's build backend needs these, even for an editable installation. */
const PROJECT_TEXT = /^(README|LICEN[CS]E|COPYING|NOTICE)[^/]*$/i;
const PROJECT_PACKAGE = /^(src\/([^/]+\/)?)?[^/]+\/__init__\.py$/;
const PACKAGE_DEPTH_MAX = 4;
const PACKAGE_STAND_IN = `raise ImportError(
    "mesozoo: install saw only a stand-in for this package. Install it as editable, or name its directory among the install's inputs"
)
`;
const PROGRAM_STAND_IN = `throw new Error("mesozoo: install saw only a stand-in for this program. Name it among the install's inputs");
`;

export interface InstallInputs {
  /** Differs whenever the install would see other files. */
  readonly digest: string;
  /** The variables that its configuration files refer to. */
  readonly variableNames: readonly string[];
  /** The manifest of the install's directory. */
  readonly manifest: string;
}

/** Rejects with NO_FILE if one of `patterns` matches nothing. */
export async function selectInputs(
  cache: SourceCache,
  sourceManifest: string,
  patterns: readonly string[] | undefined,
): Promise<InstallInputs> {
  const { entries, ...header } = parseManifest(
    await readFile(cache.getPath(sourceManifest), 'utf8'),
  );
  const { all, inputs } = await matchEntries(entries, patterns);
  const read = (entry: ManifestEntry) => readBeginning(cache, header.packs, entry);
  const selected = new Map([...(await findStandIns(all, inputs, read)), ...inputs]);
  for (const path of [...selected.keys()])
    for (let above = dirname(path); above !== '.' && !selected.has(above); above = dirname(above))
      selected.set(above, all.get(above)!);
  // This order has each directory before its contents.
  const ordered = [...selected.keys()].sort().map((path) => selected.get(path)!);
  const digest = createHash('sha256');
  for (const { kind, mode, path, detail, digest: content } of ordered)
    digest.update(`${kind} ${mode} ${path}\0${kind === 'file' ? content : detail}\0`);
  return {
    digest: digest.digest('hex'),
    variableNames: ordered
      .filter(({ path }) => EXPANDED_FILE.test(path))
      .flatMap((entry) => listVariableNames(read(entry))),
    manifest: encodeHeader(header) + ordered.map(encodeManifestEntry).join(''),
  };
}

/** Returns the names in `$NAME` and `${NAME}`. */
export function listVariableNames(text: string): string[] {
  return Array.from(text.matchAll(/\$\{?([A-Za-z_]\w*)/g), ([, name]) => name!);
}

type Entries = Map<string, ManifestEntry>;

async function matchEntries(
  entries: Iterable<ManifestEntry>,
  written: readonly string[] | undefined,
): Promise<{ all: Entries; inputs: Entries }> {
  const patterns = (written ?? DEFAULT_PATTERNS).map((text) => {
    const names = text.split('/').filter((name) => name !== '' && name !== '.');
    // A directory that the user names is an input with all its contents.
    return { text, names: written ? [...names, '**'] : names, hasMatched: !written };
  });
  const [all, inputs] = [new Map(), new Map()] as [Entries, Entries];
  for (const entry of entries) {
    all.set(entry.path, entry);
    const names = entry.path.split('/');
    for (const pattern of patterns) {
      if (!matchesWildcards(names, pattern.names, '**', matchesName)) continue;
      pattern.hasMatched = true;
      inputs.set(entry.path, entry);
    }
    while (isSliceOver()) await waitForSlice();
  }
  const unmatched = patterns.find(({ hasMatched }) => !hasMatched);
  if (unmatched === undefined) return { all, inputs };
  throw new MesozooError(
    'NO_FILE',
    `its input "${unmatched.text}" matches no file of the source: correct the name, or check that git does not ignore the file`,
  );
}

function matchesName(name: string, pattern: string): boolean {
  return matchesWildcards(name, pattern, '*', (one, wanted) => wanted === '?' || one === wanted);
}

/** Unlike a regular expression, this takes at most the product of the two lengths. */
function matchesWildcards(
  items: ArrayLike<string>,
  pattern: ArrayLike<string>,
  star: string,
  matches: (item: string, wanted: string) => boolean,
): boolean {
  let [at, wantedAt, starAt, resumeAt] = [0, 0, -1, 0];
  while (at < items.length) {
    const wanted = pattern[wantedAt];
    if (wanted === star) {
      starAt = wantedAt++;
      resumeAt = at;
    } else if (wanted !== undefined && matches(items[at]!, wanted)) {
      at += 1;
      wantedAt += 1;
    } else if (starAt < 0) return false;
    else {
      at = ++resumeAt;
      wantedAt = starAt + 1;
    }
  }
  while (pattern[wantedAt] === star) wantedAt += 1;
  return wantedAt === pattern.length;
}

/**
 * Package managers link a project's own packages and programs only if their files exist. Stand-ins
 * take their place, so that an edit of those files needs no new install.
 */
async function findStandIns(
  all: Entries,
  inputs: Entries,
  read: (entry: ManifestEntry) => string,
): Promise<Entries> {
  const standIns: Entries = new Map();
  const add = (entry: ManifestEntry, detail: string) => {
    if (entry.kind !== 'directory')
      standIns.set(entry.path, { ...entry, kind: 'text', mode: 0o644, detail });
  };
  const isProject = (names: readonly string[]) =>
    ['pyproject.toml', 'setup.py'].some((file) => inputs.has([...names, file].join('/')));
  for (const [path, entry] of all) {
    while (isSliceOver()) await waitForSlice();
    const name = basename(path);
    if (name === 'package.json' && inputs.has(path))
      for (const relative of listPrograms(read(entry))) {
        const program = all.get(join(dirname(path), relative));
        // pnpm takes the interpreter from the first line.
        if (program)
          add(program, (/^#![^\0\n]*\n/.exec(read(program))?.[0] ?? '') + PROGRAM_STAND_IN);
      }
    if (name !== '__init__.py' && !PROJECT_TEXT.test(name)) continue;
    const names = path.split('/');
    if (name !== '__init__.py' && isProject(names.slice(0, -1))) add(entry, '');
    for (let depth = 2; depth <= Math.min(PACKAGE_DEPTH_MAX, names.length); depth++)
      if (PROJECT_PACKAGE.test(names.slice(-depth).join('/')) && isProject(names.slice(0, -depth)))
        add(entry, PACKAGE_STAND_IN);
  }
  return standIns;
}

/** Returns the paths in the field `bin` of a package.json. The package manager reports a broken one. */
function listPrograms(packageJson: string): string[] {
  const bin: unknown = tryRead(() => JSON.parse(packageJson).bin) ?? {};
  return (typeof bin === 'object' ? Object.values(bin!) : [bin]).map(String);
}

function readBeginning(cache: SourceCache, packs: readonly string[], entry: ManifestEntry): string {
  if (entry.kind !== 'file' || entry.detail === '') return '';
  const [position, offset, length] = entry.detail.split(' ', 3).map(Number);
  return cache.read(packs[position!]!, offset!, Math.min(length!, EXPANDED_BYTES_MAX)).toString();
}
