/** What a task has from where it was submitted, as with srun: directory, environment and umask; and small files. */
import { isUtf8 } from 'node:buffer';
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, isAbsolute, join, normalize, resolve } from 'node:path';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { SECRET_NAMES_VARIABLE } from '../../../protocol/tasks/spec/task-secrets.ts';
import type { SubmitInput } from '../../../protocol/tasks/task-request.ts';
import { entropy } from '../../../runtime/basics/entropy.ts';
import type { Surroundings } from '../../core/context.ts';
import { exitCodeOfSignal } from '../../core/exit-codes.ts';
import { exposedIn, secretsOf } from './secrets.ts';

/** Where the command line was started. */
export interface Place {
  /** Throws BAD_ARGUMENT where it is gone. */
  directory(): string;
  readonly umask: number;
}

export interface WorldOptions {
  /** Taken by its name, wherever the task runs; false: the task's sandbox. */
  readonly cwd?: string | false;
  readonly include?: readonly string[];
  /** `ALL`, `NONE`, or names with commas between them, as Slurm has it. */
  readonly export?: string;
  /** `NAME` or `NAME=@FILE`. */
  readonly secret?: readonly string[];
}

type Environment = Readonly<Record<string, string | undefined>>;
type File = NonNullable<SubmitInput['files']>[number];

export interface CallersWorld {
  /** The request with all of it; what the request says itself counts. `secrets`: more of them, for this one. */
  of<Request extends Partial<SubmitInput>>(request: Request, secrets?: readonly string[]): Request;
  /** To be called when all requests are answered. */
  leave(): void;
}

/** Throws BAD_ARGUMENT for a file that cannot be sent along, or a directory that is gone. */
export function callersWorld(surroundings: Surroundings, options: WorldOptions): CallersWorld {
  const place = surroundings.place?.();
  const files = options.include?.map((path) => fileAt(path, place));
  const env = exported(surroundings.env, options.export);
  const secretsIn = (words: readonly string[] = []) =>
    secretsOf(words, surroundings.env, (file) => pathOf(file, place));
  // Once: the file may be a pipe.
  const common = secretsIn(options.secret);
  let mark: Mark | undefined;
  const where = () => {
    if (typeof options.cwd === 'string') return { cwd: pathOf(options.cwd, place) };
    if (options.cwd === false || files !== undefined || place === undefined) return {};
    const directory = place.directory();
    mark ??= markIn(directory, surroundings);
    return { cwd: directory, cwdMark: mark.name };
  };
  return {
    of: (request, own) => {
      const secrets = { ...common, ...secretsIn(own) };
      const exposed = exposedIn(request, secrets);
      if (exposed !== undefined)
        surroundings.stderr.write(
          `mesozoo: the value of ${exposed} stands in the task itself, where it is no secret: write '$${exposed}' in single quotes\n`,
        );
      const hasImage = request.image !== undefined;
      // The command of an image expects the directory of the image.
      const isImages = hasImage && (request.command ?? request.argv ?? options.cwd) === undefined;
      const isElsewhere = isImages || request.cwd !== undefined || request.files !== undefined;
      const taken = hasImage ? forImage(env, options) : env;
      const variables = request.user === undefined ? taken : withoutPerson(taken);
      const whole = {
        ...(place !== undefined && { umask: place.umask.toString(8).padStart(3, '0') }),
        ...(Object.keys(variables).length > 0 && { sealedEnv: variables }),
        ...(Object.keys(secrets).length > 0 && { secrets }),
        ...(files !== undefined && { files }),
        ...request,
      };
      // Before the mark is made, which whoever gets an error would not remove.
      checkSize(whole);
      // It starts where its files arrive, unless a directory is named.
      if (request.uris?.length && typeof options.cwd !== 'string') return whole;
      return isElsewhere ? whole : { ...where(), ...whole };
    },
    leave: () => mark?.remove(),
  };
}

export function placeOf(process: NodeJS.Process): Place {
  return { directory: () => directoryOf(process), umask: process.umask() };
}

/** By the name that the shell gives it: on other machines a link may lead elsewhere. */
function directoryOf(process: NodeJS.Process): string {
  let directory: string;
  try {
    directory = process.cwd();
  } catch (cause) {
    throw new MesozooError(
      'BAD_ARGUMENT',
      'the directory in which you are is not there any more: go to another, or name one with --cwd',
      { cause },
    );
  }
  const named = process.env.PWD;
  const isSame =
    named !== undefined && isAbsolute(named) && identityOf(named) === identityOf(directory);
  return isSame ? named : directory;
}

// ── The directory ──────────────────────────────────────────────────────────────────────────────────────────────

interface Mark {
  readonly name: string;
  remove(): void;
}

/** By it agents know this very directory. Where nobody can write, they compare what it looks like. */
function markIn(directory: string, surroundings: Surroundings): Mark {
  const name = `.mesozoo-${Buffer.from(entropy(16)).toString('hex')}`;
  const path = join(directory, name);
  try {
    writeFileSync(path, '', { flag: 'wx' });
  } catch {
    const { ino, ctimeNs, mtimeNs } = statSync(directory, { bigint: true });
    return { name: `${ino}:${ctimeNs}:${mtimeNs}`, remove: () => undefined };
  }
  const erase = () => rmSync(path, { force: true });
  const interrupts = surroundings.onInterrupt((signal) => {
    erase();
    process.exit(exitCodeOfSignal(signal));
  });
  return {
    name,
    remove: () => {
      interrupts.stop();
      erase();
    },
  };
}

function identityOf(path: string): string | undefined {
  const found = statSync(path, { bigint: true, throwIfNoEntry: false });
  return found && `${found.dev}:${found.ino}`;
}

// ── The environment ─────────────────────────────────────────────────────────────────────────────────────────

/** What npx and `npm run` say of themselves. */
const OF_NPM =
  /^(INIT_CWD|NODE|npm_(lifecycle_.*|package_.*|command|execpath|node_execpath|config_(user_agent|local_prefix|global_prefix|prefix|cache|node_gyp|noproxy|userconfig|globalconfig|init_module)))$/;
/** Wrong for another account: there the task's home is its sandbox. */
const OF_PERSON =
  /^(HOME|USER|LOGNAME|USERNAME|MAIL|SHELL|XDG_.*|DBUS_SESSION_BUS_ADDRESS|SSH_AUTH_SOCK|SUDO_.*)$/;

export function exported(env: Environment, choice = 'ALL'): Record<string, string> {
  const words = choice.split(',').map((word) => word.trim());
  const isNamed = (word: string) => words.some((each) => each.toUpperCase() === word);
  if (isNamed('NONE') || isNamed('NIL')) return {};
  const isViaNpm = env.npm_command !== undefined || env.npm_lifecycle_event !== undefined;
  const isOurs = (name: string, value: string) =>
    (name === 'NODE_COMPILE_CACHE' && value.includes('.cache/mesozoo')) ||
    (isViaNpm && OF_NPM.test(name));
  const taken: Record<string, string> = {};
  for (const [name, value] of Object.entries(env))
    if (value !== undefined && !isOurs(name, value) && (isNamed('ALL') || words.includes(name)))
      taken[name] = value;
  // It says which of them are secrets.
  const marks = env[SECRET_NAMES_VARIABLE];
  if (marks !== undefined) taken[SECRET_NAMES_VARIABLE] = marks;
  for (const word of words) {
    const equals = word.indexOf('=');
    if (equals > 0) taken[word.slice(0, equals)] = word.slice(equals + 1);
  }
  return taken;
}

/** Only when asked: most variables name files of this machine, and an image may be a stranger's. */
function forImage(env: Readonly<Record<string, string>>, options: WorldOptions) {
  const { PATH: _, TMPDIR: __, ...others } = withoutPerson(env);
  return options.export === undefined ? {} : others;
}

function withoutPerson(env: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !OF_PERSON.test(name)));
}

// ── Files ───────────────────────────────────────────────────────────────────────────────────────────────────

/** It keeps its place below the directory, so that a script finds it; one from elsewhere keeps its name. */
function fileAt(given: string, place: Place | undefined): File {
  const wrong = (what: string, cause?: unknown) =>
    new MesozooError('BAD_ARGUMENT', `--include ${given}: ${what}`, { cause });
  const source = pathOf(given, place);
  const found = statSync(source, { throwIfNoEntry: false });
  if (found === undefined) throw wrong('there is no such file');
  if (found.isDirectory()) throw wrong('it is a directory: name its files');
  if (found.size > limits.submissionBytes)
    throw wrong(
      `it has ${kibibytes(found.size)}; ${kibibytes(limits.submissionBytes)} can be sent`,
    );
  let bytes: Buffer;
  try {
    bytes = readFileSync(source);
  } catch (cause) {
    throw wrong((cause as Error).message, cause);
  }
  const short = normalize(given);
  const path = isAbsolute(short) || short.startsWith('..') ? basename(source) : short;
  return {
    path,
    ...(isUtf8(bytes) ? { data: bytes.toString() } : { dataBase64: bytes.toString('base64') }),
    ...((found.mode & 0o111) !== 0 && { executable: true }),
  };
}

function pathOf(given: string, place: Place | undefined): string {
  return isAbsolute(given) ? normalize(given) : resolve(place?.directory() ?? '/', given);
}

function checkSize(request: Partial<SubmitInput>): void {
  const bytes = Buffer.byteLength(JSON.stringify(request));
  const values = request.array?.values ?? [];
  if (bytes > limits.submissionBytes && JSON.stringify(values).length > bytes / 4)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `the task with its values has ${kibibytes(bytes)}, and ${kibibytes(limits.submissionBytes)} can be sent: split them, or let each element read its line: --array 1-${values.length} -- 'COMMAND "$(sed -n "$MESOZOO_INDEX"p FILE)"'`,
    );
  if (bytes > limits.submissionBytes)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `the task with its environment and files has ${kibibytes(bytes)}, and ${kibibytes(limits.submissionBytes)} can be sent: put large files where agents see them, or leave variables out with --export`,
    );
}

function kibibytes(bytes: number): string {
  return `${Math.ceil(bytes / 1024)} KiB`;
}
