/**
 * Decides which paths of a directory belong to its source (docs/tasks/sources.md#what-is-sent). In a
 * repository git decides, because only it knows all of its rules.
 */
import { execFile } from 'node:child_process';
import { existsSync, lstatSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { Ignore } from 'ignore';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { COMMENT_LINES, decodeText } from '#runtime/basics/user-text.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export const IGNORE_FILE = '.mesozooignore';
/**
 * What mesozoo itself puts into a user's directory: a cluster's data with its passwords, a marker of
 * `submit`, downloads, and the large arguments of Python's executor.
 */
const OWN_PATH =
  /(^|\/)(\.mesozoo(-[0-9a-f]{32}|-get-\w+|-[\w-]+\.part)?|mesozoo-calls-[0-9a-f]{32})(\/|$)/;
/** Without a repository, nobody has had a reason to ignore a file of secrets. */
const SECRETS_NAME = /^\.env(\.|$)/;
/** A hook sets these for its own repository, which may be another one. */
const REPOSITORY_VARIABLES = /^GIT_(DIR|WORK_TREE|INDEX_FILE|COMMON_DIR|PREFIX)$/;
const GIT_OUTPUT_BYTES_MAX = 256 * 1024 * 1024;

export interface Listing {
  /** Relative, with `/`. A path may no longer exist, or be a directory by now. */
  readonly paths: string[];
  /** The files that only a default rule has left out, and that the user may miss. */
  readonly withheld: string[];
}

/** The rules of an ignore file, which apply to the paths that begin with `prefix`. */
interface Level {
  readonly prefix: string;
  readonly rules: Ignore;
}

/**
 * `root` is a real path. The listing may end early once it has more than `limits.sourceFiles` paths.
 * Rejects with BAD_ARGUMENT, or with the file system's error.
 */
export async function listSource(root: string, env: Environment): Promise<Listing> {
  const lister = new Lister(root, env, await readRules(join(root, IGNORE_FILE)));
  await lister.addRoot();
  return lister;
}

class Lister implements Listing {
  readonly paths: string[] = [];
  readonly withheld: string[] = [];
  private readonly root: string;
  private readonly env: Environment;
  private readonly ownRules: Ignore | undefined;

  constructor(root: string, env: Environment, ownRules: Ignore | undefined) {
    this.root = root;
    this.env = env;
    this.ownRules = ownRules;
  }

  async addRoot(): Promise<void> {
    const top = findRepository(this.root);
    if (top !== undefined) await this.addRepository('');
    // The user has named a directory that its repository ignores, such as the output of a build.
    const isPlain =
      top === undefined ||
      (top !== this.root && this.paths.length === 0 && (await this.isIgnoredByGit()));
    if (isPlain) await this.addDirectory('', []);
  }

  private async addRepository(prefix: string): Promise<void> {
    const options = ['--cached', '--others', '--exclude-standard', '--exclude=node_modules'];
    const output = await runGit(join(this.root, prefix), ['ls-files', '-z', ...options], this.env);
    // A file with a merge conflict is listed several times.
    for (const name of new Set(output.split('\0').slice(0, -1))) {
      const path = prefix + name.replace(/\/$/, '');
      // Git lists a submodule or a nested repository, but not its files.
      if (!isRepository(this.root, path)) this.add(path);
      else if (!this.isExcluded(`${path}/`)) await this.addRepository(`${path}/`);
    }
  }

  private async isIgnoredByGit(): Promise<boolean> {
    return (await runGit(this.root, ['check-ignore', '.'], this.env)) !== '';
  }

  /** `outer` has the innermost level first. */
  private async addDirectory(prefix: string, outer: readonly Level[]): Promise<void> {
    const rules = await readRules(join(this.root, prefix, '.gitignore'));
    const levels = rules === undefined ? outer : [{ prefix, rules }, ...outer];
    for (const entry of readdirSync(join(this.root, prefix), { withFileTypes: true })) {
      if (this.paths.length > limits.sourceFiles) return;
      const path = prefix + entry.name + (entry.isDirectory() ? '/' : '');
      if (entry.name === '.git' || entry.name === 'node_modules' || this.isExcluded(path)) continue;
      const isIgnored = applyLevels(levels, path);
      if (isIgnored === true) continue;
      if (isIgnored === undefined && SECRETS_NAME.test(entry.name)) this.withheld.push(path);
      else if (!entry.isDirectory()) this.paths.push(path);
      else if (isRepository(this.root, path)) await this.addRepository(path);
      else await this.addDirectory(path, isIgnored === false ? await admit(levels, path) : levels);
    }
  }

  private add(path: string): void {
    if (!this.isExcluded(path)) this.paths.push(path);
  }

  private isExcluded(path: string): boolean {
    return OWN_PATH.test(path) || this.ownRules?.ignores(path) === true;
  }
}

/** Returns undefined if no rule matches. As in git, the innermost file with a match decides. */
function applyLevels(levels: readonly Level[], path: string): boolean | undefined {
  for (const { prefix, rules } of levels) {
    const { ignored, unignored } = rules.test(path.slice(prefix.length));
    if (ignored || unignored) return ignored;
  }
  return undefined;
}

/** One file has included a directory that an outer one ignores, which must not hide its content now. */
function admit(levels: readonly Level[], directory: string): Promise<Level[]> {
  return Promise.all(
    levels.map(async ({ prefix, rules }) => {
      const literal = directory.slice(prefix.length).replace(/[\\*?[\]]/g, '\\$&');
      return { prefix, rules: (await createRules()).add(rules).add(`!/${literal}`) };
    }),
  );
}

async function readRules(file: string): Promise<Ignore | undefined> {
  if (!existsSync(file)) return undefined;
  return (await createRules()).add(decodeText(readFileSync(file), file, COMMENT_LINES));
}

async function createRules(): Promise<Ignore> {
  // Loaded lazily: a repository usually needs no rules of ours.
  const { default: ignore } = await import('ignore');
  return ignore({ ignoreCase: false, allowRelativePaths: true });
}

function findRepository(directory: string): string | undefined {
  if (existsSync(join(directory, '.git'))) return directory;
  return dirname(directory) === directory ? undefined : findRepository(dirname(directory));
}

/** A link to a repository is only a link. */
function isRepository(root: string, path: string): boolean {
  return existsSync(`${root}/${path}/.git`) && lstatSync(`${root}/${path}`).isDirectory();
}

/** Without git's answer we send nothing, because any guess could send a file that it ignores. */
async function runGit(directory: string, words: string[], env: Environment): Promise<string> {
  const inherited = Object.entries(env).filter(([name]) => !REPOSITORY_VARIABLES.test(name));
  try {
    // A repository that was unpacked from an archive could name any program as its monitor.
    const { stdout } = await promisify(execFile)('git', ['-c', 'core.fsmonitor=', ...words], {
      cwd: directory,
      env: { ...Object.fromEntries(inherited), GIT_DISCOVERY_ACROSS_FILESYSTEM: '1' },
      maxBuffer: GIT_OUTPUT_BYTES_MAX,
    });
    return stdout;
  } catch (cause) {
    const { code, stderr, message } = cause as { code: unknown; stderr?: string; message: string };
    if (code === 1 && words[0] === 'check-ignore') return '';
    const reason = code === 'ENOENT' ? 'install git' : stderr?.trim() || message;
    throw new MesozooError(
      'BAD_ARGUMENT',
      `${directory} is in a git repository, and git cannot list its files: ${reason}`,
      { cause },
    );
  }
}
