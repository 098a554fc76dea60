/**
 * Implements the VolumeDirectories port on a local disk: one directory per volume, under a root
 * that only the agent can write.
 */

import { randomUUID } from 'node:crypto';
import {
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  renameSync,
  unlinkSync,
} from 'node:fs';
import { join, relative, resolve } from 'node:path';
import type { VolumeDirectories } from '#actors/ports/volume-directories.ts';
import { makeTraversable } from '../../storage/traversable.ts';
import { CLOSED_VOLUMES, linkClosedVolumes, locateVolume } from './closed-volumes.ts';
import { measureDirectories } from './disk-usage.ts';
import { removeDirectories } from './remove-directories.ts';
import { type RunAsRoot, runOnAnyFiles } from './run-as-root.ts';
import { type User, UserResolver } from './users.ts';

/** Has a directory for each volume that is being copied to or from this agent. */
export const MOVING_VOLUMES = '.moving';

export function openVolumeDirectories(directory: string, runAsRoot?: RunAsRoot): VolumeDirectories {
  const root = resolve(directory);
  const users = new UserResolver();
  const getPath = (id: string) => locateVolume(root, id);
  const isVolume = (name: string) => !name.startsWith('.') && existsSync(join(root, name));
  linkClosedVolumes(root);
  return {
    getPath,
    list: () => (existsSync(root) ? readdirSync(root).filter(isVolume) : []),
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
    measure: (ids, done) => measureDirectories(root, ids, done, (id) => [getPath(id)], runAsRoot),
    hasFiles(id, done) {
      // An image may have given the directory to a user whose files the agent cannot list.
      const path = `./${relative(root, getPath(id))}`;
      const argv = ['find', path, '-mindepth', '1', '-maxdepth', '1', '-print', '-quit'];
      if (!isVolume(id)) setImmediate(done, false);
      else
        void runOnAnyFiles(runAsRoot, argv, { directory: root }).then(({ status, output }) =>
          done(status === 0 && output.includes(`${path}/`)),
        );
    },
    remove(id, done) {
      const paths = [id, join(CLOSED_VOLUMES, id), join(MOVING_VOLUMES, id)];
      if (!existsSync(root)) setImmediate(done);
      else void removeDirectories(paths, root, runAsRoot).then(done);
    },
  };
}

/**
 * Renames the directory into place after the chown, so that a crash cannot leave it permanently
 * inaccessible to its task. The draft that a crash leaves may be the account's, and is not reused.
 */
function makeDirectory(root: string, id: string, user: User | undefined): void {
  const [draft, path] = [join(root, `.new-${randomUUID()}`), join(root, id)];
  makeTraversable(root);
  mkdirSync(draft, { mode: 0o700 });
  if (user !== undefined && user.uid !== process.getuid?.()) chownSync(draft, user.uid, user.gid);
  // A closed volume whose directory was lost has left its link.
  const isLink = lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink();
  if (isLink && readlinkSync(path) === join(CLOSED_VOLUMES, id)) unlinkSync(path);
  renameSync(draft, path);
}
