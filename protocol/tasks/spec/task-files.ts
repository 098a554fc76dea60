/**
 * Public schemas for task files: the output and artifact fields of a request, and the agent's file
 * API (docs/design/agents.md#stored-bytes).
 */

import { z } from 'zod';
import type { AccountId } from '../../auth/accounts.ts';
import type { SessionUser } from '../../auth/user-api.ts';
import { limits } from '../../core/limits.ts';
import { isPattern, PATTERNS_EXPECTED } from './file-patterns.ts';
import type { OutputFiles } from './task-info.ts';

/** A directory named `~` or `$HOME` is never wanted, and is dangerous to remove. */
const withoutTilde = [
  (path: string) => !/^(~[\w.-]*|\$HOME|\$\{HOME\})\//.test(path),
  '"~" is not expanded here, nor is $HOME: write the whole path',
] as const;

const filePattern = z
  .string()
  .max(limits.pathBytes)
  .regex(/^[^\0]*[^\0/]$/, 'the name of a file, such as out/%j.txt')
  .refine(...withoutTilde)
  .refine(isPattern, PATTERNS_EXPECTED);

export const outputRequest = z
  .strictObject({
    stdout: filePattern.optional(),
    stderr: filePattern.optional(),
    append: z.boolean().optional(),
    reportsEnd: z.boolean().optional(),
  })
  .refine(({ stdout, stderr }) => (stdout ?? stderr) !== undefined, {
    message: 'name a file for stdout or stderr',
  });

/** Whether the path is relative and cannot escape its base directory. */
export function isBelow(path: string): boolean {
  return path.split('/').every((part) => !/^\.{0,2}$|\0/.test(part));
}

export const artifactsRequest = z
  .array(
    z
      .string()
      .max(limits.pathBytes)
      .refine(
        (path) => isBelow(path.replace(/^\.\/|\/$/g, '')),
        "a file or directory below the task's working directory, such as out/result.txt",
      )
      .refine(isPattern, PATTERNS_EXPECTED),
  )
  .min(1)
  .max(limits.artifactPatternsPerTask);

// ── Replies of the leading master ───────────────────────────────────────────────────────────────────────────

/** The subject on which an agent serves `fileRequest`, and the grant that it requires. */
export interface FileAccess {
  readonly agentId: string;
  readonly hostname: string;
  readonly subject: string;
  readonly grant: string;
}

/** A dependency whose artifacts a task receives. */
export interface InputSource {
  readonly taskId: string;
  /** The subdirectory of $MESOZOO_INPUTS. */
  readonly name: string;
  /**
   * The finished elements that are needed, such as `1-5,9`. A task that is not an array has the
   * index 0.
   */
  readonly indices: string;
  /** Whether each element gets its own subdirectory. */
  readonly byIndex: boolean;
  readonly agents: readonly FileAccess[];
}

/**
 * A signed capability to read files. It is self-contained, so agents need no state to verify it.
 */
export type Grant = { readonly agentId: string; readonly untilMs: number } & Granted;
export type Granted =
  | (AttemptLocation & {
      readonly to: 'attempt';
      readonly grantee?: SessionUser;
      /** These two are the result of `encodeAccount`. */
      readonly user?: string | undefined;
      readonly isUid?: true | undefined;
    })
  /** Only an attempt's stdout and stderr. */
  | { readonly to: 'output'; readonly attemptId: string; readonly grantee?: SessionUser }
  | { readonly to: 'artifacts'; readonly submission: string }
  /** For the target of a move. */
  | { readonly to: 'volumes'; readonly ids: readonly string[] };

/** The location and owner of an attempt's files. */
export interface AttemptLocation {
  readonly attemptId: string;
  readonly user?: AccountId | undefined;
  readonly directory?: string | undefined;
  /** Instead of `directory` for a task with a source: the path in its copy, `.` for the root. */
  readonly sourceDirectory?: string | undefined;
  readonly output?: OutputFiles | undefined;
  /** The attempt's volumes: each id, and the path at which the task sees the volume. */
  readonly volumes?: readonly { readonly id: string; readonly path: string }[] | undefined;
}

// ── The agent's file API ─ ───────────────────────────────────────────────────────────────────────────────────

/** The path on an agent's HTTP port that accepts `fileRequest` by POST, in JSON or MessagePack. */
export const FILES_PATH = '/files';

const grant = z.string();
const path = z
  .string()
  .max(limits.pathBytes)
  .regex(/^[^\0]*$/, 'a path without NUL');
const natural = z.int().min(0);
const range = { offset: natural.default(0), length: z.int().min(1).default(limits.fileChunkBytes) };
const batchLength = z.int().min(1).default(limits.rawChunkBytes);
const stream = z.enum(['stdout', 'stderr']);
const sha256 = z.string().regex(/^[0-9a-f]{64}$/);
const volumeTransfer = { id: z.string(), transferId: z.uuid() };

export const fileRequest = z.discriminatedUnion('do', [
  z.strictObject({ do: z.literal('locate'), grant }),
  z.strictObject({ do: z.literal('list'), grant, path, after: z.string().optional() }),
  z.strictObject({ do: z.literal('read'), grant, path, ...range }),
  z.strictObject({
    do: z.literal('readFiles'),
    grant,
    paths: z.array(path).max(limits.listPage),
    length: batchLength,
  }),
  z.strictObject({ do: z.literal('readOutput'), grant, stream, ...range }),
  z.strictObject({
    do: z.literal('readStream'),
    grant,
    attemptId: z.string().optional(),
    stream,
    ...range,
  }),
  // The artifact requests are served only over HTTP.
  z.strictObject({ do: z.literal('listArtifacts'), grant, first: natural, last: natural }),
  z.strictObject({ do: z.literal('readArtifact'), grant, index: natural, ...range, sha256 }),
  z.strictObject({
    do: z.literal('readArtifacts'),
    grant,
    index: natural,
    sha256s: z.array(sha256).max(limits.listPage),
  }),
  // So are those for a moving volume. The target chooses `transferId`, and the first one begins it.
  z.strictObject({ do: z.literal('inspectVolume'), grant, ...volumeTransfer }),
  z.strictObject({ do: z.literal('readVolume'), grant, ...volumeTransfer, offset: natural }),
]);
type WithoutGrant<Request> = Request extends unknown ? Omit<Request, 'grant'> : never;
export type FileRequestBody = WithoutGrant<z.input<typeof fileRequest>>;

export interface FileEntry {
  readonly name: string;
  /**
   * `other` is not copied: a device, a pipe, or a link to a directory or to a file outside the
   * task.
   */
  readonly kind: 'file' | 'directory' | 'other';
  readonly bytes: number;
  readonly modifiedAtMs: number;
  /**
   * Inode and creation time identify a file that another host sees through a shared file system.
   */
  readonly inode: number;
  readonly createdAtMs: number;
  /** The nine permission bits. */
  readonly mode: number;
  /**
   * Why an entry of the kind `other` cannot be read, although it may be a file or directory. A copy
   * that lacks it is incomplete.
   */
  readonly error?: string;
}

/**
 * A chunk of a file. It may be shorter than requested, and is empty at the end. In JSON it has
 * `data` as text, or `dataBase64`.
 */
export interface FileChunk {
  readonly data: Uint8Array;
  readonly crc32: number;
  /** The size of the whole file. */
  readonly size: number;
  readonly modifiedAtMs: number;
}

/** Whole files, one after another in `data`. */
export interface FileBatch extends Pick<FileChunk, 'data' | 'crc32'> {
  /** In the order of the request. Null for a file that is not included. */
  readonly files: readonly ({ readonly bytes: number; readonly modifiedAtMs: number } | null)[];
}

/** The artifacts of one task or array element. */
export interface ArtifactSet {
  readonly index: number;
  /** The staging time of the producing attempt. The latest attempt wins. */
  readonly stagedAtMs: number;
  readonly directories: readonly string[];
  readonly files: readonly ArtifactFile[];
}
export interface ArtifactFile {
  readonly path: string;
  readonly bytes: number;
  readonly mode: number;
  readonly sha256: string;
}

/** What the target of a move must know about a volume's directory. */
export interface VolumeContent {
  /** Its disk usage. */
  readonly bytes: number;
  /**
   * An image has chosen its owners, and only the agent can reach it
   * (docs/design/services.md#an-image-runs-as-it-declares).
   */
  readonly isClosed: boolean;
  /** It is closed, or has files of several owners, or files that their owner cannot read. */
  readonly needsRoot: boolean;
  /** The directory's owner: a name, or a uid that has none. */
  readonly account: AccountId;
  /** That is the account of the source's agent. */
  readonly isOfAgent: boolean;
}

export interface FileReplies {
  /**
   * `url` is absent if the agent has no HTTP port. `fingerprint` is the SHA-256 digest (`AB:CD:…`) of
   * the certificate that the port presents now.
   */
  locate: { url?: string; fingerprint?: string };
  /** For a directory, `entries` lists the names after `after` in sorted order. */
  list: { entry: FileEntry; entries: FileEntry[]; more: boolean };
  read: FileChunk;
  readFiles: FileBatch;
  /** The file to which the task redirects a stream. */
  readOutput: FileChunk;
  /** The stream in the sandbox. `modifiedAtMs` is 0. */
  readStream: FileChunk;
  /** Sorted by index. */
  listArtifacts: { sets: ArtifactSet[]; more: boolean };
  readArtifact: FileChunk;
  readArtifacts: FileBatch;
  /** `content` is absent if the volume has no directory. */
  inspectVolume: { content?: VolumeContent | undefined };
  /** A part of a tar archive. The last one has the SHA-256 of the archive, and of a list of its files. */
  readVolume: Pick<FileChunk, 'data' | 'crc32'> & {
    digests?: { archive: string; listing: string };
  };
}
