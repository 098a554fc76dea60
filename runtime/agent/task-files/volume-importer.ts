/**
 * The target's side of a move: fetches each volume from its source, unpacks it where no other account
 * can reach it, verifies it, and renames it into place. So a volume's directory exists only when it
 * is complete.
 */

import { createHash, randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { VolumeCopy, VolumeDirectories } from '#actors/ports/volume-directories.ts';
import { getAgentName, parseJoinedHost } from '#protocol/agents/agent-ids.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatMebibytes } from '#protocol/core/format.ts';
import type { VolumeContent } from '#protocol/tasks/spec/task-files.ts';
import { closeDirectory, makeTraversable } from '../../storage/traversable.ts';
import { toFileError } from '../file-readers/file-errors.ts';
import { CLOSED_VOLUMES, linkClosedVolumes, locateVolume } from '../host/closed-volumes.ts';
import { measureDiskSpace } from '../host/disk-space.ts';
import {
  connectPipe,
  createRunner,
  createWorkDirectory,
  findAccount,
  hashListing,
  isRoot,
  type RunScript,
  TAR_OPTIONS,
  type TransferDeps,
} from '../volume-transfer/programs.ts';
import { type FileRequester, RETRY_TIMEOUT_MS, withRetries } from './client.ts';

export interface ImporterDeps extends TransferDeps {
  /** Returns a function that sends one request, with its grant, to the agent's HTTP port. */
  readonly connect: (agentId: string, signal: AbortSignal) => Send;
}

type Send = (request: { readonly grant: string }) => Promise<object>;

type Volume = VolumeCopy['volumes'][number];

/** How often a copy begins, if the source keeps restarting. */
const TRIES_MAX = 3;
const ERROR_MAX = 512;

/** The first descriptor keeps the second from blocking if the agent has closed the pipe already. */
const EXTRACT = `cd "$1"; shift; exec 3<>pipe <pipe 3<&-; mkdir data; cd data
exec tar --extract --file=- --same-permissions --delay-directory-restore "$@"`;
/** An account may have other ids on this host. Without ids, the files go to the agent's account. */
const CHANGE_ACCOUNT = `uid=\${2:-$(stat -c %u .)} gid=\${3:-$(stat -c %g .)}
old_uid=$(stat -c %u "$1") old_gid=$(stat -c %g "$1")
[ "$old_uid" = "$uid" ] || { chown -hRP --from="+$old_uid" "+$uid" "$1"; chown -hRP --from=":+$old_gid" ":+$gid" "$1"; }`;
const FIND_PRIVILEGED = `find "$1" '(' -type b -o -type c -o -type f -perm /6000 ')' -print -quit`;

/** Implements `VolumeDirectories.copy`. */
export function createVolumeImporter(deps: ImporterDeps): NonNullable<VolumeDirectories['copy']> {
  return (order, report) => {
    const control = new AbortController();
    const job = new Import(deps, order, control.signal, () => report(job.getProgress(false)));
    job.run().then(
      () => report(job.getProgress(true)),
      (cause) =>
        report({ ...job.getProgress(true), error: toFileError(cause).message.slice(0, ERROR_MAX) }),
    );
    return { cancel: () => control.abort() };
  };
}

class Import {
  private readonly deps: ImporterDeps;
  private readonly order: VolumeCopy;
  private readonly signal: AbortSignal;
  private readonly onProgress: () => void;
  private readonly send: Send;
  private copiedBytes = 0;
  private totalBytes: number | undefined;

  constructor(deps: ImporterDeps, order: VolumeCopy, signal: AbortSignal, onProgress: () => void) {
    this.deps = deps;
    this.order = order;
    this.signal = signal;
    this.onProgress = onProgress;
    this.send = deps.connect(order.source, signal);
  }

  getProgress(isDone: boolean) {
    // The total is the disk usage, which the size of the archives may exceed.
    const { totalBytes } = this;
    return { copiedBytes: Math.min(this.copiedBytes, totalBytes ?? 0), totalBytes, isDone };
  }

  async run(): Promise<void> {
    for (let tries = 1; ; tries++)
      try {
        return await this.copyMissing();
      } catch (error) {
        if ((error as MesozooError).code !== 'SESSION_EXPIRED' || tries === TRIES_MAX) throw error;
      }
  }

  private async copyMissing(): Promise<void> {
    const { root } = this.deps;
    makeTraversable(root);
    const missing = this.order.volumes.filter(({ id }) => !existsSync(locateVolume(root, id)));
    let totalBytes = 0;
    for (const volume of missing) totalBytes += (await this.inspect(volume))?.content.bytes ?? 0;
    [this.copiedBytes, this.totalBytes] = [0, totalBytes];
    this.requireSpace(totalBytes);
    if (this.order.isDryRun) return;
    for (const volume of missing) await this.copy(volume);
    linkClosedVolumes(root);
    // This also covers the renames of an earlier agent process that was killed before it got here.
    await createRunner(this.deps, { needsRoot: false, mayWrite: false })('sync -f .');
  }

  /**
   * Begins a transfer, and checks that we can keep the owners. Returns undefined for a volume that
   * has never been used, and so has no directory.
   */
  private async inspect({ sourceId: id, mustExist }: Volume) {
    const transferId = randomUUID();
    const { content } = await this.request({ do: 'inspectVolume', id, transferId });
    if (content === undefined && mustExist)
      throw new MesozooError('NO_FILE', `the source has no directory volumes/${id}`);
    if (content === undefined) return undefined;
    const run = createRunner(this.deps, { needsRoot: content.needsRoot, mayWrite: true });
    await run('tar --version');
    return { transferId, content, run, accountIds: await findAccountIds(content) };
  }

  private async copy(volume: Volume): Promise<void> {
    const transfer = await this.inspect(volume);
    if (transfer === undefined) return;
    const { transferId, content, run, accountIds } = transfer;
    const { root } = this.deps;
    const directory = await createWorkDirectory(this.deps, volume.id, transferId);
    const owners = isRoot() || content.needsRoot ? '--same-owner' : '--no-same-owner';
    const { stream, exited } = connectPipe(join(root, directory, 'pipe'), 'write', () =>
      run(EXTRACT, directory, owners, ...TAR_OPTIONS),
    );
    // If tar has failed, the write fails too, and tar knows the reason.
    const write = (data: Uint8Array) =>
      new Promise((resolve) => stream.write(data, (error) => resolve(error && exited)));
    const listing = await this.fetchArchive(volume.sourceId, transferId, write).finally(() => {
      stream.destroy();
      return exited.catch(() => undefined);
    });
    await exited;
    const draft = join(directory, 'data');
    if ((await hashListing(run, draft)) !== listing)
      throw new MesozooError(
        'NO_FILE',
        "the copy's files differ from the source's: stop any program outside the cluster that writes to the volume",
      );
    if (content.isClosed) closeDirectory(join(root, CLOSED_VOLUMES));
    else await this.prepareOpenVolume(run, draft, accountIds);
    this.signal.throwIfAborted();
    const path = content.isClosed ? join(CLOSED_VOLUMES, volume.id) : volume.id;
    await run('sync -f .; mv -T "$1" "$2"; rm -r "$3"', draft, path, directory);
  }

  /** Passes the archive to `write`, and returns the digest of the source's listing. */
  private async fetchArchive(
    id: string,
    transferId: string,
    write: (data: Uint8Array) => Promise<unknown>,
  ): Promise<string> {
    const hash = createHash('sha256');
    for (let offset = 0; ;) {
      const { data, digests } = await this.request({ do: 'readVolume', id, transferId, offset });
      // Others may be filling the disk, and the agent's journal or a coord may be on it.
      this.requireSpace(data.length);
      await write(data);
      hash.update(data);
      offset += data.length;
      this.copiedBytes += data.length;
      this.onProgress();
      if (digests === undefined) continue;
      if (digests.archive === hash.digest('hex')) return digests.listing;
      throw new MesozooError('NO_FILE', 'the volume was corrupted in transit: try again');
    }
  }

  /** Other accounts can reach a volume that is not closed. */
  private async prepareOpenVolume(run: RunScript, draft: string, accountIds: readonly string[]) {
    // A joined host is trusted only with its own tasks (docs/design/access.md#joined-hosts), and
    // could forge any owner.
    const isUntrusted = parseJoinedHost(this.order.source) !== undefined;
    if (isUntrusted && (await run(FIND_PRIVILEGED, draft)) !== '')
      throw new MesozooError(
        'NOT_ALLOWED',
        'a device, or a setuid or setgid file, is not accepted from a joined host: remove it from the volume',
      );
    await run(CHANGE_ACCOUNT, draft, ...accountIds);
  }

  private requireSpace(bytes: number): void {
    const { spareBytes } = measureDiskSpace(this.deps.root);
    if (bytes <= spareBytes) return;
    const format = (some: number) => formatMebibytes(Math.ceil(some / 1024 ** 2));
    const neededBytes = Math.max(bytes, this.totalBytes! - this.copiedBytes);
    throw new MesozooError(
      'DISK_FULL',
      `the disk has ${format(spareBytes)} to spare, and the move needs ${format(neededBytes)}: free some space, or choose another host`,
    );
  }

  private readonly request: FileRequester = (body) => {
    const { source, getGrant } = this.order;
    const send = () => this.send({ ...body, grant: getGrant() }) as Promise<never>;
    return withRetries(send, RETRY_TIMEOUT_MS, this.signal).catch((error) => {
      throw toFileError(error, `reading from ${getAgentName(source)} has failed`);
    });
  };
}

/**
 * Returns the uid and gid that the volume's account has here, or none for the agent's own account. A
 * closed volume has the ids of its image, which are the same on every host.
 */
async function findAccountIds({ isClosed, isOfAgent, account }: VolumeContent): Promise<string[]> {
  // An agent that is not root runs all tasks as its own account.
  if (isClosed || (isOfAgent && !isRoot())) return [];
  const { uid, gid } =
    typeof account === 'number' ? { uid: account, gid: account } : await findAccount(account);
  if (isRoot()) return [String(uid), String(gid)];
  if (uid === process.getuid!()) return [];
  throw new MesozooError(
    'NOT_ALLOWED',
    `the volume belongs to the account ${account}, and the agent runs as another: choose an agent that runs as root or as ${account}`,
  );
}
