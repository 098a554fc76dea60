/**
 * Extracts archives, which are recognized by file extension as in Mesos. Libraries only parse them;
 * all writes go through tree.ts.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createReadStream, read } from 'node:fs';
import { pipeline, type Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { crc32, createGunzip } from 'node:zlib';
import { entries } from 'tar';
import yauzl from 'yauzl';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { findProgram } from '../linux/programs.ts';
import { extractionError, type SafeTree } from './tree.ts';

const TAR = /\.(tar(\.(gz|bz2|xz))?|tgz|tbz2?|txz)$/i;
const ZIP = /\.zip$/i;
const COMPRESSED = /(?<=[^/])\.(gz|bz2|xz)$/i;
const [S_IFMT, S_IFLNK] = [0o170000, 0o120000];
const ZIP_UTF8_FLAG = 0x800;
const ZIP_MADE_ON_UNIX = 3;

/** `compressed` is a single file, which is stored without its extension. */
export function detectArchiveFormat(name: string): 'tar' | 'zip' | 'compressed' | undefined {
  if (TAR.test(name)) return 'tar';
  if (ZIP.test(name)) return 'zip';
  return COMPRESSED.test(name) ? 'compressed' : undefined;
}

/** Uses positional reads, because other workers may share the descriptor. */
export function streamDescriptor(fd: number): Readable {
  // With `autoClose: false`, a failed pipeline would still close the caller's descriptor.
  const close = (_: number, done: () => void) => done();
  return createReadStream('', { fd, start: 0, fs: { read, close } });
}

/** Rejects with the errors of `SafeTree`, or with MISSING_PROGRAM. */
export async function extract(name: string, fd: number, tree: SafeTree): Promise<void> {
  const format = detectArchiveFormat(name);
  try {
    if (format === 'zip') await extractZip(fd, tree);
    else if (format === 'tar') await extractTar(decompress(name, fd), tree);
    else await tree.file(name.replace(COMPRESSED, ''), decompress(name, fd));
  } catch (error) {
    if (error instanceof MesozooError || 'syscall' in (error as Error)) throw error;
    throw extractionError(`it cannot be extracted (${(error as Error).message})`);
  }
}

async function extractTar(bytes: AsyncIterator<Uint8Array>, tree: SafeTree): Promise<void> {
  // This iterator has no `return`, so the parser cannot close the stream after the last entry.
  const leftOpen = { [Symbol.asyncIterator]: () => ({ next: () => bytes.next() }) };
  for await (const entry of entries(leftOpen, { strict: true })) {
    const { type, path, linkpath = '' } = entry;
    if (type === 'Directory' || type === 'GNUDumpDir') tree.directory(path);
    else if (type === 'SymbolicLink') tree.symbolicLink(path, linkpath);
    else if (type === 'Link') tree.hardLink(path, linkpath);
    else if (type === 'File' || type === 'OldFile' || type === 'ContiguousFile')
      await tree.file(path, entry.body, entry.mode, entry.mtime);
    else throw extractionError(`${path} is a ${type}, which is not extracted`);
  }
  // Read to the end: the compression checksum follows the last entry.
  while ((await bytes.next()).done !== true);
}

async function extractZip(fd: number, tree: SafeTree): Promise<void> {
  const zip = await yauzl.fromFdPromise(fd, { decodeStrings: false });
  for await (const entry of zip.eachEntry()) {
    // Unix tools write UTF-8 names without setting the flag.
    const flags =
      entry.versionMadeBy >> 8 === ZIP_MADE_ON_UNIX ? ZIP_UTF8_FLAG : entry.generalPurposeBitFlag;
    const name = yauzl.getFileNameLowLevel(flags, entry.fileNameRaw, entry.extraFields, false);
    // This is 0 in an archive without Unix modes, as from Windows. Its files get the default mode.
    const mode = entry.externalFileAttributes >>> 16;
    const bytes = readZipEntry(zip, entry);
    if (name.endsWith('/')) tree.directory(name);
    else if ((mode & S_IFMT) === S_IFLNK && entry.uncompressedSize <= limits.pathBytes)
      tree.symbolicLink(name, await text(bytes));
    else await tree.file(name, bytes, mode & 0o777 || undefined, entry.getLastModDate());
  }
}

/** Verifies the CRC, which yauzl does not. */
async function* readZipEntry(zip: yauzl.ZipFile, entry: yauzl.Entry): AsyncGenerator<Uint8Array> {
  let sum = 0;
  for await (const chunk of await zip.openReadStreamPromise(entry)) {
    sum = crc32(chunk, sum);
    yield chunk;
  }
  if (sum !== entry.crc32) throw extractionError(`${entry.fileNameRaw} is damaged`);
}

async function* decompress(name: string, fd: number): AsyncGenerator<Uint8Array> {
  const content = streamDescriptor(fd);
  if (/gz$/i.test(name)) yield* pipeline(content, createGunzip(), ignorePipelineError);
  else if (/bz2?$/i.test(name)) yield* pipeThrough('bzip2', [], content);
  else if (/xz$/i.test(name)) yield* pipeThrough('xz', ['--memlimit-decompress=512MiB'], content);
  else yield* content;
}

async function* pipeThrough(
  program: 'bzip2' | 'xz',
  options: readonly string[],
  content: Readable,
): AsyncGenerator<Uint8Array> {
  const child = spawn(findProgram(program), ['-dc', ...options], { env: {} });
  await once(child, 'spawn');
  const ended = Promise.all([once(child, 'close'), text(child.stderr)]);
  pipeline(content, child.stdin, ignorePipelineError);
  yield* child.stdout;
  const [[status], stderr] = await ended;
  if (status !== 0)
    throw extractionError(`it cannot be extracted (${stderr.trim().split('\n')[0]})`);
}

function ignorePipelineError(): void {
  // A pipeline error also reaches the reader of the last stream, which reports it.
}
