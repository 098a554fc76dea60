/**
 * Implements the VolumeDirectories port on a local disk: one directory per volume, under a root
 * that only the agent can write.
 */
import { chownSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { VolumeDirectories } from '#actors/ports/volume-directories.ts';
import { makeTraversable } from '../../storage/traversable.ts';
import { measureDirectories } from './disk-usage.ts';
import { removeDirectories } from './remove-directories.ts';
import { type User, UserResolver } from './users.ts';

export function openVolumeDirectories(directory: string): VolumeDirectories {
  const root = resolve(directory);
  const users = new UserResolver();
  return {
    getPath: (id) => join(root, id),
    list: () => (existsSync(root) ? readdirSync(root) : []),
    create(ids, account, done) {
      const makeFor = (user?: User) => {
        try {
          for (const id of ids) if (!existsSync(join(root, id))) makeDirectory(root, id, user);
          setImmediate(done);
        } catch (error) {
          setImmediate(done, (error as Error).message);
        }
      };
      if (account === undefined) makeFor();
      else
        users.find(account, (found) =>
          'failure' in found ? setImmediate(done, found.failure) : makeFor(found),
        );
    },
    measure: (ids, done) => measureDirectories(root, ids, done),
    remove: (id, done) => void removeDirectories([join(root, id)]).then(done),
  };
}

/**
 * Renames the directory into place after the chown, so that a crash cannot leave it permanently
 * inaccessible to its task.
 */
function makeDirectory(root: string, id: string, user: User | undefined): void {
  const draft = join(root, '.new');
  makeTraversable(root);
  rmSync(draft, { recursive: true, force: true });
  mkdirSync(draft, { mode: 0o700 });
  if (user !== undefined && user.uid !== process.getuid?.()) chownSync(draft, user.uid, user.gid);
  renameSync(draft, join(root, id));
}
