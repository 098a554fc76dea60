/**
 * The backup file: a line that names the format, the manifest as a line of JSON, the tree's
 * snapshot, the tasks' secrets as JSON, the history's SQLite file, the packs of the sources, each
 * after its length, and the SHA-256 of all that.
 */

import { createHash } from 'node:crypto';
import { readFileSync, renameSync, statSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { z } from 'zod';
import type { StateImage } from '#actors/coord/znodes/image.ts';
import { fromImage, toImage, znodeStates } from '#actors/coord/znodes/state-machine.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { assertFormat, formatVersions } from '#protocol/core/formats.ts';
import { version } from '#runtime/process/version.ts';
import { readRangeSync, syncDirectorySync } from '#runtime/storage/blocking-files.ts';
import { withFileErrors } from './file-errors.ts';
import { type TaskSecrets, taskSecretsSchema } from './task-secrets.ts';

const HEADER = /^mesozoo backup (\d+)\n(.*\n)?/;
const HEADER_BYTES_MAX = 64 * 1024;
/** Follows the name of a backup that lacks task history, so that nobody takes it for a whole one. */
export const INCOMPLETE_SUFFIX = '.incomplete';
const CHECKSUM_BYTES = 32;
const PACK_PREFIX_BYTES = 4;
const CHUNK_BYTES = 1024 * 1024;

const manifestSchema = z.object({
  /** The version of mesozoo that wrote the file. */
  version: z.string(),
  clusterId: z.string(),
  createdAtMs: z.int().min(0),
  zxid: z.int().min(0),
  znodes: z.int().min(0),
  treeBytes: z.int().min(1),
  taskSecretsBytes: z.int().min(1),
  historyBytes: z.int().min(0),
  /** Absent without sources. */
  sourcesBytes: z.int().min(1).optional(),
  /** From `encryptSecrets`. Absent if the secrets were left out. */
  secrets: z.base64().optional(),
  /** Absent if a release up to 1.4 has taken the passphrase from its file without decoding it. */
  isPassphraseText: z.literal(true).optional(),
  /** After a rotation: `hashSecret` of the last generation that may have sealed any of the data. */
  newestSecretSha256: z.string().optional(),
});
export type Manifest = z.infer<typeof manifestSchema>;

export const hashSecret = (secret: string) => createHash('sha256').update(secret).digest('hex');

export interface BackupContent
  extends Pick<Manifest, 'clusterId' | 'secrets' | 'isPassphraseText' | 'newestSecretSha256'> {
  readonly image: StateImage;
  readonly taskSecrets: TaskSecrets;
  /** A SQLite file that nobody writes. */
  readonly historyPath: string | undefined;
  readonly packPaths: readonly string[];
}

export interface Backup {
  readonly manifest: Manifest;
  readonly image: StateImage;
  readonly taskSecrets: TaskSecrets;
  readHistory(): Iterable<Uint8Array>;
  readPacks(): Iterable<Uint8Array>;
}

/** Writes `temporaryPath`, and renames it to `path` once it is durable. */
export async function writeBackup(
  path: string,
  temporaryPath: string,
  { image, taskSecrets, historyPath, packPaths, ...fields }: BackupContent,
): Promise<Manifest> {
  const reader = fromImage(image).snapshot(CHUNK_BYTES);
  const tree: Uint8Array[] = [];
  for (let chunk = reader.next(); chunk !== undefined; chunk = reader.next()) tree.push(chunk);
  const sets = Buffer.from(JSON.stringify(taskSecrets));
  const manifest = {
    ...fields,
    version,
    createdAtMs: Date.now(),
    zxid: image.zxid,
    znodes: image.tree.size,
    treeBytes: tree.reduce((sum, { length }) => sum + length, 0),
    taskSecretsBytes: sets.length,
    historyBytes: historyPath === undefined ? 0 : statSync(historyPath).size,
    sourcesBytes:
      packPaths.reduce((sum, one) => sum + PACK_PREFIX_BYTES + statSync(one).size, 0) || undefined,
  };
  const header = Buffer.from(
    `mesozoo backup ${formatVersions.backup}\n${JSON.stringify(manifest)}\n`,
  );
  const history =
    historyPath === undefined ? [] : readChunks(historyPath, 0, manifest.historyBytes);
  const content = appendChecksum([header], tree, [sets], history, encodePacks(packPaths));
  await writeFile(temporaryPath, content, {
    mode: 0o600,
    flush: true,
  });
  renameSync(temporaryPath, path);
  syncDirectorySync(dirname(path));
  return manifest;
}

/** Checks the whole file, and loads its tree. Throws BAD_BACKUP, UNSUPPORTED_FORMAT, DISK_FAILED. */
export function readBackup(path: string): Backup {
  const refuse = (reason: string) => new MesozooError('BAD_BACKUP', `${path} ${reason}`);
  const start = withFileErrors(`read ${path}`, () => readRangeSync(path, 0, HEADER_BYTES_MAX));
  const [header, format, json = ''] = HEADER.exec(Buffer.from(start).toString('latin1')) ?? [];
  if (header === undefined) throw refuse('is not a backup: use a file from "mesozoo backup save"');
  assertFormat('backup', Number(format), path);
  const contentBytes = Math.max(0, statSync(path).size - CHECKSUM_BYTES);
  const hash = createHash('sha256');
  for (const chunk of readChunks(path, 0, contentBytes)) hash.update(chunk);
  if (!hash.digest().equals(readRangeSync(path, contentBytes, CHECKSUM_BYTES)))
    throw refuse('is damaged or incomplete (its checksum differs): use another backup');
  try {
    const manifest = manifestSchema.parse(JSON.parse(json));
    const treeEnd = header.length + manifest.treeBytes;
    const historyStart = treeEnd + manifest.taskSecretsBytes;
    const historyEnd = historyStart + manifest.historyBytes;
    if (historyEnd + (manifest.sourcesBytes ?? 0) !== contentBytes)
      throw new RangeError('wrong sizes');
    const sets = Buffer.from(readRangeSync(path, treeEnd, manifest.taskSecretsBytes));
    return {
      manifest,
      taskSecrets: taskSecretsSchema.parse(JSON.parse(sets.toString())),
      image: toImage(znodeStates.restore(readChunks(path, header.length, treeEnd))),
      readHistory: () => readChunks(path, historyStart, historyEnd),
      readPacks: () => decodePacks(path, historyEnd, contentBytes),
    };
  } catch (cause) {
    throw refuse(`cannot be loaded (${(cause as Error).message}): use the version that wrote it`);
  }
}

function* appendChecksum(...parts: Iterable<Uint8Array>[]): Generator<Uint8Array> {
  const hash = createHash('sha256');
  for (const part of parts)
    for (const chunk of part) {
      hash.update(chunk);
      yield chunk;
    }
  yield hash.digest();
}

function* encodePacks(paths: readonly string[]): Generator<Uint8Array> {
  for (const path of paths) {
    const pack = readFileSync(path);
    const prefix = Buffer.alloc(PACK_PREFIX_BYTES);
    prefix.writeUInt32BE(pack.length);
    yield* [prefix, pack];
  }
}

function* decodePacks(path: string, start: number, end: number): Generator<Uint8Array> {
  for (let offset = start; offset < end;) {
    const bytes = Buffer.from(readRangeSync(path, offset, PACK_PREFIX_BYTES)).readUInt32BE();
    yield readRangeSync(path, offset + PACK_PREFIX_BYTES, bytes);
    offset += PACK_PREFIX_BYTES + bytes;
  }
}

function* readChunks(path: string, start: number, end: number): Generator<Uint8Array> {
  for (let offset = start; offset < end; offset += CHUNK_BYTES)
    yield readRangeSync(path, offset, Math.min(CHUNK_BYTES, end - offset));
}
