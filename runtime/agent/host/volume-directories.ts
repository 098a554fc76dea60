/** The port VolumeDirectories on a local disk: one directory for each volume, below one that only the agent can write. */
import { chownSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { VolumeDirectories } from '../../../actors/ports/volume-directories.ts';
import { type User, Users } from '../processes/linux/users.ts';
import { measureSandboxes } from '../processes/sandbox/kept-sandboxes.ts';
import { makePassable } from './passable.ts';
import { removeDirectories } from './remove-directories.ts';

export function openVolumeDirectories(directory: string): VolumeDirectories {
  const root = resolve(directory);
  const users = new Users();
  return {
    pathOf: (id) => join(root, id),
    list: () => (existsSync(root) ? readdirSync(root) : []),
    make(ids, account, done) {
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
    measure: (ids, done) => measureSandboxes(root, ids, done),
    remove: (id, done) => void removeDirectories([join(root, id)]).then(done),
  };
}

/** It gets its name only with its owner: a crash in between must not leave it closed to its task for good. */
function makeDirectory(root: string, id: string, user: User | undefined): void {
  const draft = join(root, '.new');
  makePassable(root);
  rmSync(draft, { recursive: true, force: true });
  mkdirSync(draft, { mode: 0o700 });
  if (user !== undefined && user.uid !== process.getuid?.()) chownSync(draft, user.uid, user.gid);
  renameSync(draft, join(root, id));
}
