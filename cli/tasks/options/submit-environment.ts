/**
 * The submit environment: what a task inherits from the submitting process, as with srun. That is
 * the working directory, environment variables and umask, plus secrets and small files.
 */

import { isUtf8 } from 'node:buffer';
import { rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, isAbsolute, join, normalize, resolve } from 'node:path';
import { TASK_TOKEN_VARIABLE } from '#protocol/agents/task-relay.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { MPI_GUARD_VARIABLES } from '#protocol/tasks/spec/mpi.ts';
import { SECRET_NAMES_VARIABLE } from '#protocol/tasks/spec/task-secrets.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { getCurrentAccount } from '#runtime/auth/current-account.ts';
import { readRandomBytes } from '#runtime/basics/entropy.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { readInputSync } from '../../core/bounded-input.ts';
import type { Platform, WorkingDirectory } from '../../core/context.ts';
import { signalToExitCode } from '../../core/exit-codes.ts';
import { keptMarkers } from '../requests.ts';
import { withMpiDefault } from './mpi-options.ts';
import { explainScript } from './script-check.ts';
import { findExposedSecret, readSecrets, toSecretFields } from './secrets.ts';

export interface SubmitEnvironmentOptions {
  /** A path that is used as is on any agent; false selects the task's sandbox. */
  readonly cwd?: string | false;
  readonly include?: readonly string[];
  /** As in Slurm: `ALL`, `NONE`, or comma-separated names. */
  readonly export?: string;
  /** `NAME` or `NAME=@FILE`. */
  readonly secret?: readonly string[];
}

type Environment = Readonly<Record<string, string | undefined>>;
type SubmitPlatform = Pick<Platform, 'env' | 'stderr' | 'workingDirectory' | 'onInterrupt'>;
type File = NonNullable<SubmitInput['files']>[number];

export interface SubmitEnvironment {
  /**
   * Returns the request with the environment applied; the request's own fields win. `secrets` adds
   * secrets for this request only.
   */
  apply<Request extends Partial<SubmitInput>>(
    request: Request,
    secrets?: readonly string[],
  ): Request;
  /** Removes the marker file. Call it after all requests have been answered. */
  cleanUp(): void;
}

/**
 * Throws BAD_ARGUMENT if a file cannot be included or the working directory no longer exists. Only
 * a test's fake platform has no `workingDirectory`. `ownerAccount` is from `fetchOwnerAccount`.
 */
export function createSubmitEnvironment(
  platform: SubmitPlatform,
  options: SubmitEnvironmentOptions,
  ownerAccount: string | undefined,
): SubmitEnvironment {
  const workingDirectory = platform.workingDirectory?.();
  const files = options.include?.map((path) => readIncludedFile(path, workingDirectory));
  const env = selectExported(platform.env, options.export);
  const loadSecrets = (words: readonly string[] = []) =>
    readSecrets(words, platform.env, (file) => resolvePath(file, workingDirectory));
  // Read only once, because the file may be a pipe.
  const common = loadSecrets(options.secret);
  let directory: string | undefined;
  let marker: MarkerFile | undefined;
  const getDirectoryFields = () => {
    if (typeof options.cwd === 'string') return { cwd: resolvePath(options.cwd, workingDirectory) };
    // With --no-cwd or --include, the task starts in its sandbox on any agent.
    if (options.cwd === false || files !== undefined || workingDirectory === undefined) return {};
    directory ??= workingDirectory.directory();
    marker ??= createMarkerFile(directory, platform);
    return { cwd: directory, cwdMarker: marker.name };
  };
  return {
    apply: (request, own) => {
      // A call has the directory and the variables of its worker.
      if (request.function !== undefined && own === undefined) return request;
      const sources = { ...common, ...loadSecrets(own) };
      const { secrets, namedSecrets } = toSecretFields(sources, request.namedSecrets);
      const exposed = findExposedSecret(request, secrets ?? {});
      if (exposed !== undefined)
        platform.stderr.write(
          `mesozoo: the value of ${exposed} appears in the task's request, where it is not secret; write '$${exposed}' in single quotes\n`,
        );
      const hasImage = request.image !== undefined;
      // An image's default command expects the image's working directory.
      const runsImageCommand =
        hasImage && (request.command ?? request.argv ?? options.cwd) === undefined;
      const hasOwnDirectory =
        runsImageCommand || request.cwd !== undefined || request.files !== undefined;
      let variables = env;
      // Most variables refer to files of this host, and an image may be untrusted.
      if (hasImage) variables = options.export === undefined ? {} : withoutPersonalVariables(env);
      else if (isOtherAccount(request.user ?? ownerAccount))
        variables = selectForOtherAccount(platform.env, options.export);
      const complete = {
        ...(workingDirectory !== undefined && {
          umask: workingDirectory.umask.toString(8).padStart(3, '0'),
        }),
        ...(Object.keys(variables).length > 0 && { sealedEnv: variables }),
        ...(secrets && { secrets }),
        ...(files !== undefined && { files }),
        ...request,
        ...(namedSecrets && { namedSecrets }),
      };
      // Check before creating the marker file, which the caller would not remove after an error.
      checkSize(complete);
      // A task with URIs starts in its sandbox, where they are fetched to, unless --cwd is set.
      const staysInSandbox = request.uris?.length && typeof options.cwd !== 'string';
      const placed =
        staysInSandbox || hasOwnDirectory || hasSource(request)
          ? { ...getSourceDirectoryField(request, options), ...complete }
          : { ...getDirectoryFields(), ...complete };
      // Only a warning, because an earlier task may replace the script.
      const defect = explainScript(placed);
      if (defect !== undefined) platform.stderr.write(`mesozoo: warning: ${defect}\n`);
      return withMpiDefault(placed);
    },
    cleanUp: () => marker?.remove(),
  };
}

function hasSource({ source, sourceOf }: Partial<SubmitInput>): boolean {
  return (source ?? sourceOf) !== undefined;
}

/** With a source, `--cwd` names a directory of the copy. Throws BAD_ARGUMENT. */
function getSourceDirectoryField(request: Partial<SubmitInput>, { cwd }: SubmitEnvironmentOptions) {
  if (!hasSource(request) || cwd === undefined) return {};
  if (cwd !== false && !/^(\/|\.\.(\/|$))/.test(normalize(cwd))) return { cwd: normalize(cwd) };
  throw new MesozooError(
    'BAD_ARGUMENT',
    `${cwd === false ? '--no-cwd' : `--cwd ${cwd}`}: a task with a source starts in its copy: give a relative path inside it, or none`,
  );
}

export function getWorkingDirectory(process: NodeJS.Process): WorkingDirectory {
  return { directory: () => getLogicalDirectory(process), umask: process.umask() };
}

/**
 * Prefers the shell's logical path ($PWD), because a symbolic link may resolve differently on other
 * hosts.
 */
function getLogicalDirectory(process: NodeJS.Process): string {
  let directory: string;
  try {
    directory = process.cwd();
  } catch (cause) {
    throw new MesozooError(
      'BAD_ARGUMENT',
      'the current directory no longer exists; change to another one, or use --cwd',
      { cause },
    );
  }
  const named = process.env.PWD;
  const isSame =
    named !== undefined &&
    isAbsolute(named) &&
    getFileIdentity(named) === getFileIdentity(directory);
  return isSame ? named : directory;
}

// ── The directory ──────────────────────────────────────────────────────────────────────────────────────────────

interface MarkerFile {
  readonly name: string;
  remove(): void;
}

/**
 * Creates a marker file, by which an agent proves that it sees the same directory. For a read-only
 * directory, the marker is its inode number and timestamps instead.
 */
function createMarkerFile(directory: string, platform: SubmitPlatform): MarkerFile {
  const name = `.mesozoo-${Buffer.from(readRandomBytes(16)).toString('hex')}`;
  const path = join(directory, name);
  try {
    writeFileSync(path, '', { flag: 'wx' });
  } catch {
    const { ino, ctimeNs, mtimeNs } = statSync(directory, { bigint: true });
    return { name: `${ino}:${ctimeNs}:${mtimeNs}`, remove: () => undefined };
  }
  // `submitTask` keeps a marker that an agent has yet to look for. That agent removes it.
  const erase = () => {
    if (!keptMarkers.has(name)) rmSync(path, { force: true });
  };
  const interrupts = platform.onInterrupt((signal) => {
    erase();
    process.exit(signalToExitCode(signal));
  });
  return {
    name,
    remove: () => {
      interrupts.stop();
      erase();
    },
  };
}

function getFileIdentity(path: string): string | undefined {
  const found = statSync(path, { bigint: true, throwIfNoEntry: false });
  return found && `${found.dev}:${found.ino}`;
}

// ── The environment ─────────────────────────────────────────────────────────────────────────────────────────

/** Variables that npx and `npm run` set for their child process. */
const NPM_VARIABLES =
  /^(INIT_CWD|NODE|npm_(lifecycle_.*|package_.*|command|execpath|node_execpath|config_(user_agent|local_prefix|global_prefix|prefix|cache|node_gyp|noproxy|userconfig|globalconfig|init_module)))$/;
/**
 * Variables that describe the submitting user, or name directories that may be private. They are
 * wrong in an image, and for another account.
 */
const PERSONAL_VARIABLES =
  /^(PATH|TMPDIR|HOME|USER|LOGNAME|USERNAME|MAIL|SHELL|XDG_.*|DBUS_SESSION_BUS_ADDRESS|SSH_AUTH_SOCK|SUDO_.*)$/;

export function selectExported(env: Environment, selection = 'ALL'): Record<string, string> {
  // As in Slurm, a comma between quotes is part of the value, and so are the quotes.
  const words = (selection.match(/(?:"[^"]*"|'[^']*'|[^,])+/g) ?? []).map((word) => word.trim());
  const isNamed = (word: string) => words.some((each) => each.toUpperCase() === word);
  if (isNamed('NONE') || isNamed('NIL')) return {};
  const isViaNpm = env.npm_command !== undefined || env.npm_lifecycle_event !== undefined;
  // mesozoo or npm has set these for this very process, and the user has not. The task's token, for
  // example, belongs to the task in which this command runs.
  const isOurs = (name: string, value: string) =>
    name === TASK_TOKEN_VARIABLE ||
    (name === 'NODE_COMPILE_CACHE' && value.includes('.cache/mesozoo')) ||
    value === MPI_GUARD_VARIABLES[name as keyof typeof MPI_GUARD_VARIABLES] ||
    (isViaNpm && NPM_VARIABLES.test(name));
  const selected = new Map<string, string>();
  for (const [name, value] of Object.entries(env))
    if (value !== undefined && !isOurs(name, value) && (isNamed('ALL') || words.includes(name)))
      selected.set(name, value);
  // Always exported, because it lists which variables are secrets.
  const secretNames = env[SECRET_NAMES_VARIABLE];
  if (secretNames !== undefined) selected.set(SECRET_NAMES_VARIABLE, secretNames);
  for (const word of words) {
    const equals = word.indexOf('=');
    if (equals > 0) selected.set(word.slice(0, equals), word.slice(equals + 1));
  }
  return Object.fromEntries(selected);
}

/**
 * Resolves with the account that this user's tasks run as. That is undefined for their agent's own,
 * and not asked for if there is nothing to inherit.
 */
export async function fetchOwnerAccount(
  { call }: Pick<Connection, 'call'>,
  env: Environment,
): Promise<string | undefined> {
  if (Object.keys(env).length === 0) return undefined;
  // A leader of 1.5 has only the first request. Another NATS account may import only the second.
  const reply = await call('user.get', {}, { retryTimeoutMs: 0 }).catch(() =>
    call('task.account', {}),
  );
  return reply.account;
}

/** `account` is a name or a uid, as in a request's `user`. */
export function isOtherAccount(account: string | undefined): boolean {
  if (account === undefined) return false;
  return account !== getCurrentAccount() && account !== String(process.geteuid?.());
}

/** Every process of that account can read a task's variables, so it gets only the named ones. */
export function selectForOtherAccount(
  env: Environment,
  selection = 'NONE',
): Record<string, string> {
  const named = selectExported(env, selection.replace(/(?<=^|,)\s*ALL\s*(?=,|$)/gi, ''));
  return { ...withoutPersonalVariables(selectExported(env, selection)), ...named };
}

function withoutPersonalVariables(env: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !PERSONAL_VARIABLES.test(name)));
}

// ── Files ───────────────────────────────────────────────────────────────────────────────────────────────────

/**
 * Reads a file for --include. A relative path below the working directory is kept; any other file
 * is sent under its base name.
 */
function readIncludedFile(argument: string, workingDirectory: WorkingDirectory | undefined): File {
  const source = resolvePath(argument, workingDirectory);
  const short = normalize(argument);
  const path = isAbsolute(short) || short.startsWith('..') ? basename(source) : short;
  return { path, ...readFileContent(source, `--include ${argument}`) };
}

/** Gives an entry of a job file's or service file's `files` its content. Throws BAD_ARGUMENT. */
export function readLocalFile<Entry extends File & { source?: string | undefined }>(
  { source, ...file }: Entry,
  resolveLocal: (path: string) => string,
): File & Omit<Entry, 'source'> {
  const local = resolveLocal(source ?? file.path);
  const isInline = (file.data ?? file.dataBase64) !== undefined;
  return { ...(!isInline && readFileContent(local, local)), ...file };
}

/** Reads a local file for a request's `files`. Throws BAD_ARGUMENT, whose message starts with `label`. */
function readFileContent(source: string, label: string): Omit<File, 'path'> {
  const invalid = (reason: string, cause?: unknown) =>
    new MesozooError('BAD_ARGUMENT', `${label}: ${reason}`, { cause });
  const found = statSync(source, { throwIfNoEntry: false });
  if (found === undefined) throw invalid('there is no such file');
  if (found.isDirectory())
    throw invalid('this is a directory; send it as a source, as with --source');
  if (found.size > limits.submissionBytes)
    throw invalid(
      `the file is ${formatKibibytes(found.size)}, but the limit is ${formatKibibytes(limits.submissionBytes)}; send its directory as a source, as with --source`,
    );
  let bytes: Buffer;
  try {
    const remedy = 'send it in a source';
    bytes = readInputSync(source, { bytesMax: limits.submissionBytes, remedy });
  } catch (cause) {
    throw invalid((cause as Error).message, cause);
  }
  return {
    ...(isUtf8(bytes) ? { data: bytes.toString() } : { dataBase64: bytes.toString('base64') }),
    ...((found.mode & 0o111) !== 0 && { executable: true }),
  };
}

function resolvePath(argument: string, workingDirectory: WorkingDirectory | undefined): string {
  return isAbsolute(argument)
    ? normalize(argument)
    : resolve(workingDirectory?.directory() ?? '/', argument);
}

function checkSize(request: Partial<SubmitInput>): void {
  const bytes = Buffer.byteLength(JSON.stringify(request));
  const values = request.array?.values ?? [];
  if (bytes > limits.submissionBytes && JSON.stringify(values).length > bytes / 4)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `the task with its array values is ${formatKibibytes(bytes)}, but the limit is ${formatKibibytes(limits.submissionBytes)}; split the values, or let each element read its own line: --array 1-${values.length} -- 'COMMAND "$(sed -n "$MESOZOO_INDEX"p FILE)"'`,
    );
  if (bytes > limits.submissionBytes)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `the task with its environment and files is ${formatKibibytes(bytes)}, but the limit is ${formatKibibytes(limits.submissionBytes)}; send large files with --source, or export fewer variables with --export`,
    );
}

function formatKibibytes(bytes: number): string {
  return `${Math.ceil(bytes / 1024)} KiB`;
}
