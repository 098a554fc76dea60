/**
 * Imports ZooKeeper's data directory into a new or stopped cluster
 * (docs/design/storage.md#import-and-export).
 */
import { isDeepStrictEqual } from 'node:util';
import { type StateImage, startNewHistory } from '#actors/coord/znodes/image.ts';
import { openAcl } from '#actors/coord/znodes/model/acl.ts';
import { isProtected, type Znode } from '#actors/coord/znodes/store/tree.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Zxid } from '#protocol/core/ids.ts';
import { CONFIG_ROOT, SERVICES_PATH } from '#protocol/services/instance-znode.ts';
import { CONFIG_PATH } from '#protocol/znodes/paths.ts';
import { readCompleteState } from '../backup/coord-files.ts';
import { assertEmpty, whileStopped, writeQuorum } from '../backup/new-quorum.ts';
import { type DataDirectory, listNumbers } from '../config/data-directory.ts';
import { replaceEntries } from '../config/replacement.ts';
import { type ReadOptions, readZooKeeperDirectory } from './read-directory.ts';
import { recountQuotas, refuseProblems, type Summary, summarize } from './zookeeper-state.ts';

export interface ImportOptions extends ReadOptions {
  /** The size of a new quorum (default: 3). */
  readonly coords?: number | undefined;
  readonly dryRun?: boolean | undefined;
  readonly endSessions?: boolean | undefined;
}

export interface ImportResult extends Summary {
  /** The directory with the previous files of an existing cluster. */
  readonly replaced?: string | undefined;
}

/**
 * Imports everything or nothing. A dry run also works while the cluster runs. Rejects with
 * WRONG_DATA_DIRECTORY, and as `readZooKeeperDirectory` does.
 */
export async function importZooKeeper(
  data: DataDirectory,
  directory: string,
  options: ImportOptions,
): Promise<ImportResult> {
  const { image: source, lastZxid } = await readZooKeeperDirectory(directory, options);
  const image = options.endSessions ? startNewHistory(source, Date.now()) : source;
  const result = summarize(image, lastZxid);
  if (options.dryRun) {
    planQuorum(data, image, options);
    return result;
  }
  return whileStopped(data, async () => {
    const { zxid, present, lastNumber } = planQuorum(data, image, options);
    const replaced = await replaceEntries(data, async (staging) => {
      // This generates the secrets of a new cluster. An existing one keeps its own.
      if (!data.exists()) staging.loadSecrets();
      await writeQuorum(
        staging,
        { ...image, zxid },
        present,
        lastNumber,
        data.readCluster()?.version,
      );
    });
    return { ...result, replaced };
  });
}

/** Adds the state of an existing cluster to `image`. */
function planQuorum(data: DataDirectory, image: StateImage, { coords }: ImportOptions) {
  if (!data.exists()) {
    assertEmpty(data);
    return { zxid: image.zxid, present: listNumbers(coords ?? 3), lastNumber: undefined };
  }
  const refuse = (text: string) =>
    new MesozooError('WRONG_DATA_DIRECTORY', `the cluster in ${data.path} ${text}`);
  const { present, lastNumber } = data.readCoords();
  if (coords !== undefined && coords !== present.length)
    throw refuse(`has ${present.length} coords, not ${coords}: leave out --coords`);
  const own = readCompleteState(data);
  const { members, observers = [] } = own.configuration;
  if (observers.length > 0 || members.some(({ id }) => !present.includes(id)))
    throw refuse(
      'has observers, or coords on other hosts: remove them, import, and add them again',
    );
  merge(image, own);
  return { zxid: Math.max(image.zxid, own.zxid) as Zxid, present, lastNumber };
}

function merge({ tree, sessions }: StateImage, own: StateImage): void {
  const clashes: string[] = [];
  const waiting = [own.tree.find('/')!];
  for (let node = waiting.pop(); node !== undefined; node = waiting.pop()) {
    const { path } = node;
    const imported = tree.find(path);
    if (imported === undefined) tree.restore(node.record());
    else if (canMerge(imported, node))
      tree.overwrite(imported, {
        acl: isOpen(imported) ? node.acl : imported.acl,
        creates: imported.creates + node.creates,
        pzxid: Math.max(imported.pzxid, node.pzxid) as Zxid,
      });
    else {
      clashes.push(`${path}: the cluster already has this znode`);
      continue;
    }
    for (const child of node.children()) waiting.push(child);
  }
  refuseProblems(clashes.sort(), 'import into an empty data directory (--data DIR)');
  for (const session of [...own.sessions.all.values()]) {
    own.sessions.remove(session);
    if (sessions.find(session.id) === undefined) sessions.add(session);
  }
  recountQuotas(tree);
}

/** Only the directories that mesozoo shares with clients can be merged, if no data or ACL is lost. */
function canMerge(imported: Znode, own: Znode): boolean {
  const { path } = own;
  if (path === CONFIG_PATH) return true;
  return (
    (isProtected(path) || path === SERVICES_PATH || path === CONFIG_ROOT) &&
    imported.owner === '' &&
    (own.dataLength === 0 || Buffer.compare(own.data, imported.data) === 0) &&
    (isOpen(own) || isOpen(imported) || isDeepStrictEqual(own.acl, imported.acl))
  );
}

function isOpen({ acl }: Znode): boolean {
  return acl.world === openAcl.world;
}
