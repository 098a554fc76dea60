/**
 * The port through which an agent manages the directories of volumes
 * (runtime/agent/host/volume-directories.ts). Callbacks are called once, asynchronously.
 */
import type { AgentMessages, MasterMessages } from '#protocol/agents/messages.ts';
import type { AccountId } from '#protocol/auth/accounts.ts';
import type { Transfer } from './task-files.ts';

/** Volumes to fetch from the agent `source`. */
export interface VolumeCopy
  extends Pick<MasterMessages['copyVolumes'], 'source' | 'volumes' | 'isDryRun'> {
  /** Returns the leader's latest permission to read them. */
  readonly getGrant: () => string;
}

export type CopyProgress = Pick<
  AgentMessages['copyReport'],
  'copiedBytes' | 'totalBytes' | 'isDone' | 'error'
>;

export interface VolumeDirectories {
  /** Returns the absolute path, whether or not the directory exists. */
  getPath(id: string): string;
  list(): readonly string[];
  /** Creates the missing directories, accessible only to `account` (default: the agent's). */
  create(
    ids: readonly string[],
    account: AccountId | undefined,
    done: (failure?: string) => void,
  ): void;
  /** Measures the bytes used per id, omitting those that cannot be measured. */
  measure(ids: readonly string[], done: (bytes: ReadonlyMap<string, number>) => void): void;
  /** Reports false also for a directory that is missing or cannot be read. */
  hasFiles(id: string, done: (hasFiles: boolean) => void): void;
  /** Removing a missing directory succeeds. */
  remove(id: string, done: (failure?: string) => void): void;
  /**
   * Copies the volumes whose directories do not exist here. A directory appears only when it is
   * complete. Calls `report` repeatedly, and last with `isDone`. Only a test's fake lacks it.
   */
  copy?: ((order: VolumeCopy, report: (progress: CopyProgress) => void) => Transfer) | undefined;
}

/** Routes each callback through the actor's mailbox (`input`). */
export function wrapVolumeDirectories(
  directories: VolumeDirectories,
  input: (call: () => void) => void,
): VolumeDirectories {
  return {
    getPath: (id) => directories.getPath(id),
    list: () => directories.list(),
    create: (ids, account, done) =>
      directories.create(ids, account, (failure) => input(() => done(failure))),
    measure: (ids, done) => directories.measure(ids, (bytes) => input(() => done(bytes))),
    hasFiles: (id, done) => directories.hasFiles(id, (found) => input(() => done(found))),
    remove: (id, done) => directories.remove(id, (failure) => input(() => done(failure))),
    copy:
      directories.copy &&
      ((order, report) => directories.copy!(order, (progress) => input(() => report(progress)))),
  };
}
