/**
 * The source's side of a move: serves a volume as a tar archive, in chunks. The archive is never
 * stored, so a transfer that this process does not know must begin again.
 */

import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join, relative } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import type { Uid } from '#protocol/auth/accounts.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { FileReplies, VolumeContent } from '#protocol/tasks/spec/task-files.ts';
import { locateVolume } from '../host/closed-volumes.ts';
import { wrapWithUser } from '../host/user-processes.ts';
import {
  connectPipe,
  createRunner,
  createWorkDirectory,
  findAccount,
  hashListing,
  isRoot,
  TAR_OPTIONS,
  type TransferDeps,
} from './programs.ts';

type Chunk = FileReplies['readVolume'];

interface Export {
  readonly transferId: string;
  readonly content: Promise<VolumeContent | undefined>;
  readonly idleTimer: NodeJS.Timeout;
  chunks?: AsyncGenerator<Chunk, undefined>;
  /** The chunk that was last requested. The request may be repeated. */
  last?: { readonly offset: number; readonly chunk: Promise<IteratorResult<Chunk, undefined>> };
  pipe?: Socket;
}

const IDLE_MS = 120_000;
/** Less than the time after which the target gives up a request. */
const REPLY_WITHIN_MS = 5_000;

/** Prints something if a file has another owner or group than the directory, or is unreadable. */
const FIND_FOREIGN = `cd "$1" &&
find . -xdev '(' ! -uid "$(stat -c %u .)" -o ! -gid "$(stat -c %g .)" -o ! -perm -400 ')' -print -quit ||
echo unreadable`;
/** The first descriptor keeps the second from blocking if the agent has closed the pipe already. */
const WRITE_TO_PIPE = 'exec 3<>"$1" >"$1" 3<&-; cd "$2"; shift 2; exec "$@"';
const CREATE_ARCHIVE = [
  ...['tar', '--create', '--file=-', '--format=posix', '--sparse', '--one-file-system'],
  ...['--warning=no-file-ignored', ...TAR_OPTIONS, '.'],
];

export class VolumeExporter {
  private readonly deps: TransferDeps;
  /** By volume id. A new transfer ends the previous one. */
  private readonly exports = new Map<string, Export>();

  constructor(deps: TransferDeps) {
    this.deps = deps;
  }

  /** Begins a transfer. Rejects with NO_FILE, or with TOO_MANY_REQUESTS while it is at work. */
  async inspect(id: string, transferId: string): Promise<FileReplies['inspectVolume']> {
    if (this.exports.get(id)?.transferId !== transferId) {
      this.close(id);
      const idleTimer = setTimeout(() => this.close(id), IDLE_MS).unref();
      this.exports.set(id, { transferId, idleTimer, content: this.describe(id) });
    }
    return { content: await replyInTime(this.resume(id, transferId).content) };
  }

  /** `offset` is that of the last request, or follows its chunk. Also rejects with SESSION_EXPIRED. */
  async read(id: string, transferId: string, offset: number): Promise<Chunk> {
    const current = this.resume(id, transferId);
    current.chunks ??= this.archive(id, current);
    // A delayed request must not take a chunk from the stream.
    if (offset < (current.last?.offset ?? 0)) throw new MesozooError('SESSION_EXPIRED');
    if (offset !== current.last?.offset) current.last = { offset, chunk: current.chunks.next() };
    const { value } = await replyInTime(current.last.chunk);
    if (value === undefined) throw new MesozooError('SESSION_EXPIRED');
    return value;
  }

  private resume(id: string, transferId: string): Export {
    const current = this.exports.get(id);
    if (current?.transferId !== transferId)
      throw new MesozooError('SESSION_EXPIRED', 'its agent keeps restarting');
    current.idleTimer.refresh();
    return current;
  }

  private close(id: string): void {
    const current = this.exports.get(id);
    this.exports.delete(id);
    clearTimeout(current?.idleTimer);
    current?.pipe?.destroy();
  }

  private async describe(id: string): Promise<VolumeContent | undefined> {
    const path = this.locate(id);
    if (!existsSync(join(this.deps.root, path))) return undefined;
    const isClosed = path !== id;
    const runAsAgent = createRunner(this.deps, { needsRoot: false, mayWrite: false });
    const [uid, name] = (await runAsAgent('stat -c "%u %U" "$1"', path)).trim().split(' ');
    const isOfAgent = Number(uid) === process.getuid!();
    const hasAccount = isOfAgent || name !== 'UNKNOWN';
    const needsRoot = isClosed || !hasAccount || (await runAsAgent(FIND_FOREIGN, path)) !== '';
    const run = createRunner(this.deps, { needsRoot, mayWrite: false });
    // A file may vanish while du runs, because the instances still serve during the dry run.
    const kibibytes = Number.parseInt(await run('du -skx "$1" 2>/dev/null || true', path), 10);
    return {
      bytes: kibibytes * 1024,
      isClosed,
      needsRoot,
      account: name === 'UNKNOWN' ? (Number(uid) as Uid) : name!,
      isOfAgent,
    };
  }

  private async *archive(id: string, current: Export): AsyncGenerator<Chunk, undefined> {
    const { needsRoot, account, isOfAgent } = (await current.content)!;
    const run = createRunner(this.deps, { needsRoot, mayWrite: false });
    // The target gives all files of such a volume to one account. So that account reads them, or it
    // could slip in another's file after our check
    // (docs/design/agents.md#root-does-nothing-for-a-task).
    const user = isRoot() && !needsRoot && !isOfAgent ? await findAccount(account) : undefined;
    const tar = user ? wrapWithUser(CREATE_ARCHIVE, user) : CREATE_ARCHIVE;
    const pipe = join(await createWorkDirectory(this.deps, id, current.transferId), 'pipe');
    const { stream, exited } = connectPipe(join(this.deps.root, pipe), 'read', () =>
      run(WRITE_TO_PIPE, pipe, this.locate(id), ...tar),
    );
    current.pipe = stream;
    // Another transfer has begun while we created the pipe.
    if (this.exports.get(id) !== current) stream.destroy();
    const hash = createHash('sha256');
    let [parts, bytes]: [Buffer[], number] = [[], 0];
    for await (const part of stream as AsyncIterable<Buffer>) {
      hash.update(part);
      parts.push(part);
      bytes += part.length;
      if (bytes < limits.fileChunkBytes) continue;
      yield toChunk(parts);
      [parts, bytes] = [[], 0];
    }
    // tar also fails if a file has changed while it was read.
    await exited;
    const listing = await hashListing(run, this.locate(id));
    yield { ...toChunk(parts), digests: { archive: hash.digest('hex'), listing } };
  }

  /** Returns the volume's path relative to the root. */
  private locate(id: string): string {
    return relative(this.deps.root, locateVolume(this.deps.root, id));
  }
}

function toChunk(parts: readonly Buffer[]): Chunk {
  const data = Buffer.concat(parts);
  return { data, crc32: crc32(data) };
}

/** The target repeats a request that is refused as too many, for as long as it takes. */
async function replyInTime<Result>(work: Promise<Result>): Promise<Result> {
  const timer = new AbortController();
  const late = pause(REPLY_WITHIN_MS, undefined, timer).then(() => {
    throw new MesozooError('TOO_MANY_REQUESTS', 'the agent is still reading the volume');
  });
  return Promise.race([work, late]).finally(() => timer.abort());
}
