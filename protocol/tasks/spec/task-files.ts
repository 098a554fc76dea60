/** The files of tasks (public): what a request says of them, and how an agent is asked for them. Why so: decision 30. */
import { z } from 'zod';
import type { Visitor } from '../../auth/user-api.ts';
import { limits } from '../../core/limits.ts';
import { isPattern, PATTERNS_EXPECTED } from './file-patterns.ts';
import type { OutputFiles } from './task-info.ts';

const filePattern = z
  .string()
  .max(limits.pathBytes)
  .regex(/^[^\0]*[^\0/]$/, 'the name of a file, such as out/%j.txt')
  .refine(isPattern, PATTERNS_EXPECTED);

export const outputRequest = z
  .strictObject({
    stdout: filePattern.optional(),
    stderr: filePattern.optional(),
    append: z.boolean().optional(),
  })
  .refine(({ stdout, stderr }) => (stdout ?? stderr) !== undefined, {
    message: 'name a file for stdout or stderr',
  });

/** Leads nowhere but down from where it begins. */
export function isBelow(path: string): boolean {
  return path.split('/').every((part) => !/^\.{0,2}$|\0/.test(part));
}

export const makesRequest = z
  .array(
    z
      .string()
      .max(limits.pathBytes)
      .refine(
        (path) => isBelow(path.replace(/^\.\/|\/$/g, '')),
        'a file or directory below the one in which the task starts, such as out/result.txt',
      )
      .refine(isPattern, PATTERNS_EXPECTED),
  )
  .min(1)
  .max(limits.promisesPerTask);

// ── What the leading master says ────────────────────────────────────────────────────────────────────────────

/** Where an agent hears `fileRequest`, and what it wants to be shown. */
export interface FileAccess {
  readonly agentId: string;
  readonly hostname: string;
  readonly subject: string;
  readonly grant: string;
}

/** A task whose files another one gets. */
export interface InputSource {
  readonly taskId: string;
  /** Its directory below $MESOZOO_INPUTS. */
  readonly name: string;
  /** Of the elements that have finished and are wanted: `1-5,9`. A task that is no array has the index 0. */
  readonly indices: string;
  /** Each element has a directory of its own. */
  readonly byIndex: boolean;
  readonly agents: readonly FileAccess[];
}

/** What a grant says, under the signature of actors/shared/auth/seal.ts: an agent needs no memory of it. */
export type Grant = { readonly agentId: string; readonly untilMs: number } & Granted;
export type Granted =
  | ({ readonly to: 'attempt'; readonly visitor?: Visitor } & AttemptPlace)
  | { readonly to: 'made'; readonly submission: string };

/** Where an attempt has its files, and whose they are. */
export interface AttemptPlace {
  readonly attemptId: string;
  readonly user?: string | undefined;
  readonly directory?: string | undefined;
  readonly output?: OutputFiles | undefined;
}

// ── What agents are asked ───────────────────────────────────────────────────────────────────────────────────

/** Of an agent's HTTP port: takes by POST what its subject takes, in JSON or MessagePack. */
export const FILES_PATH = '/files';

const grant = z.string();
const path = z
  .string()
  .max(limits.pathBytes)
  .regex(/^[^\0]*$/, 'a path without NUL');
const whole = z.int().min(0);
const piece = { offset: whole.default(0), length: z.int().min(1).default(limits.filePieceBytes) };

export const fileRequest = z.discriminatedUnion('do', [
  z.strictObject({ do: z.literal('locate'), grant }),
  z.strictObject({ do: z.literal('list'), grant, path, after: z.string().optional() }),
  z.strictObject({ do: z.literal('read'), grant, path, ...piece }),
  z.strictObject({
    do: z.literal('readOutput'),
    grant,
    stream: z.enum(['stdout', 'stderr']),
    ...piece,
  }),
  // Over HTTP alone.
  z.strictObject({ do: z.literal('listMade'), grant, first: whole, last: whole }),
  z.strictObject({
    do: z.literal('readMade'),
    grant,
    index: whole,
    ...piece,
    sha256: z.string().regex(/^[0-9a-f]{64}$/),
  }),
]);
type WithoutGrant<Request> = Request extends unknown ? Omit<Request, 'grant'> : never;
export type FileQuestion = WithoutGrant<z.input<typeof fileRequest>>;

export interface FileEntry {
  readonly name: string;
  /** `other` is not copied: a device, a pipe, a link to a directory or to what is not the task's. */
  readonly kind: 'file' | 'directory' | 'other';
  readonly bytes: number;
  readonly modifiedAtMs: number;
  /** These two tell whether it is the very file that another machine sees. */
  readonly inode: number;
  readonly createdAtMs: number;
  /** The nine bits of chmod(1). */
  readonly mode: number;
}

/** May be shorter than was asked for; empty at the end. In JSON `data` is text, or `dataBase64` stands for it. */
export interface FilePiece {
  readonly data: Uint8Array;
  readonly crc32: number;
  /** Of the whole file. */
  readonly size: number;
  readonly modifiedAtMs: number;
}

/** What one task or element has made. */
export interface MadeSet {
  readonly index: number;
  /** Of its attempt: the latest one counts. */
  readonly stagedAtMs: number;
  readonly directories: readonly string[];
  readonly files: readonly MadeFile[];
}
export interface MadeFile {
  readonly path: string;
  readonly bytes: number;
  readonly mode: number;
  readonly sha256: string;
}

export interface FileReplies {
  /** Without a URL the agent has no HTTP port. */
  locate: { url?: string };
  /** `entries`: of a directory, by name, behind `after`. */
  list: { entry: FileEntry; entries: FileEntry[]; more: boolean };
  read: FilePiece;
  readOutput: FilePiece;
  /** By index. */
  listMade: { sets: MadeSet[]; more: boolean };
  readMade: FilePiece;
}
