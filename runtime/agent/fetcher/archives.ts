/** Archives, known by their names as in Mesos. Libraries only read them; all is written by tree.ts. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createReadStream } from 'node:fs';
import { pipeline, type Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { crc32, createGunzip } from 'node:zlib';
import { entries } from 'tar';
import yauzl from 'yauzl';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { programPath } from '../processes/linux/programs.ts';
import { notExtracted, type Tree } from './tree.ts';

const TAR = /\.(tar(\.(gz|bz2|xz))?|tgz|tbz2?|txz)$/i;
const ZIP = /\.zip$/i;
const COMPRESSED = /(?<=[^/])\.(gz|bz2|xz)$/i;
const [S_IFMT, S_IFLNK] = [0o170000, 0o120000];
const ZIP_UTF8_FLAG = 0x800;
const ZIP_MADE_ON_UNIX = 3;

/** `compressed`: one file, which loses its ending. */
export function formatOf(name: string): 'tar' | 'zip' | 'compressed' | undefined {
  if (TAR.test(name)) return 'tar';
  if (ZIP.test(name)) return 'zip';
  return COMPRESSED.test(name) ? 'compressed' : undefined;
}

/** Reads by position: other workers may share the descriptor. */
export function contentOf(fd: number): Readable {
  return createReadStream('', { fd, start: 0, autoClose: false });
}

/** Rejects as the tree does, and with MISSING_PROGRAM. */
export async function extract(name: string, fd: number, tree: Tree): Promise<void> {
  const format = formatOf(name);
  try {
    if (format === 'zip') await extractZip(fd, tree);
    else if (format === 'tar') await extractTar(decompressed(name, fd), tree);
    else await tree.file(name.replace(COMPRESSED, ''), decompressed(name, fd));
  } catch (error) {
    if (error instanceof MesozooError || 'syscall' in (error as Error)) throw error;
    throw notExtracted(`it cannot be extracted (${(error as Error).message})`);
  }
}

async function extractTar(bytes: AsyncIterator<Uint8Array>, tree: Tree): Promise<void> {
  const leftOpen = { [Symbol.asyncIterator]: () => ({ next: () => bytes.next() }) };
  for await (const entry of entries(leftOpen, { strict: true })) {
    const { type, path, linkpath = '' } = entry;
    if (type === 'Directory' || type === 'GNUDumpDir') tree.directory(path);
    else if (type === 'SymbolicLink') tree.symbolicLink(path, linkpath);
    else if (type === 'Link') tree.hardLink(path, linkpath);
    else if (type === 'File' || type === 'OldFile' || type === 'ContiguousFile')
      await tree.file(path, entry.body, entry.mode, entry.mtime);
    else throw notExtracted(`${path} is a ${type}, which is not extracted`);
  }
  // The checksum of the compression comes behind the last entry.
  while ((await bytes.next()).done !== true);
}

async function extractZip(fd: number, tree: Tree): Promise<void> {
  const zip = await yauzl.fromFdPromise(fd, { decodeStrings: false });
  for await (const entry of zip.eachEntry()) {
    // Tools on Unix write UTF-8 without saying so.
    const flags =
      entry.versionMadeBy >> 8 === ZIP_MADE_ON_UNIX ? ZIP_UTF8_FLAG : entry.generalPurposeBitFlag;
    const name = yauzl.getFileNameLowLevel(flags, entry.fileNameRaw, entry.extraFields, false);
    const mode = entry.externalFileAttributes >>> 16;
    const bytes = zipContent(zip, entry);
    if (name.endsWith('/')) tree.directory(name);
    else if ((mode & S_IFMT) === S_IFLNK && entry.uncompressedSize <= limits.pathBytes)
      tree.symbolicLink(name, await text(bytes));
    else await tree.file(name, bytes, mode & 0o777 || undefined, entry.getLastModDate());
  }
}

/** yauzl leaves the checksum to its caller. */
async function* zipContent(zip: yauzl.ZipFile, entry: yauzl.Entry): AsyncGenerator<Uint8Array> {
  let sum = 0;
  for await (const chunk of await zip.openReadStreamPromise(entry)) {
    sum = crc32(chunk, sum);
    yield chunk;
  }
  if (sum !== entry.crc32) throw notExtracted(`${entry.fileNameRaw} is damaged`);
}

async function* decompressed(name: string, fd: number): AsyncGenerator<Uint8Array> {
  const content = contentOf(fd);
  if (/gz$/i.test(name)) yield* pipeline(content, createGunzip(), toldByTheReader);
  else if (/bz2?$/i.test(name)) yield* through('bzip2', [], content);
  else if (/xz$/i.test(name)) yield* through('xz', ['--memlimit-decompress=512MiB'], content);
  else yield* content;
}

async function* through(
  program: 'bzip2' | 'xz',
  options: readonly string[],
  content: Readable,
): AsyncGenerator<Uint8Array> {
  const child = spawn(programPath(program), ['-dc', ...options], { env: {} });
  await once(child, 'spawn');
  const ended = Promise.all([once(child, 'close'), text(child.stderr)]);
  pipeline(content, child.stdin, toldByTheReader);
  yield* child.stdout;
  const [[status], words] = await ended;
  if (status !== 0) throw notExtracted(`it cannot be extracted (${words.trim().split('\n')[0]})`);
}

function toldByTheReader(): void {
  // A failure in a pipeline also fails whoever reads its end.
}
