/**
 * The secrets of tasks, schedules and services. They are not in the tree but on the masters' disks,
 * one file for each set, encrypted with the cluster's secrets.
 */
import { globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { z } from 'zod';
import { secretsIdPattern } from '#protocol/tasks/spec/task-secrets.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { LOST_AND_FOUND } from '../config/mount-points.ts';

/** The content of each file, by its name. */
export const taskSecretsSchema = z.record(z.string().regex(secretsIdPattern), z.base64());
export type TaskSecrets = z.infer<typeof taskSecretsSchema>;

export function hasMasterData(data: DataDirectory): boolean {
  return globSync('master-*/*', { cwd: data.path }).some(
    (path) => basename(path) !== LOST_AND_FOUND,
  );
}

/** Returns the sets of all local masters, which may be running. */
export function readTaskSecrets(data: DataDirectory): TaskSecrets {
  const sets: TaskSecrets = {};
  for (const path of globSync('master-*/secrets/*', { cwd: data.path })) {
    const id = basename(path);
    try {
      if (secretsIdPattern.test(id)) sets[id] ??= readFileSync(data.resolve(path), 'base64');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return sets;
}

/** Gives the sets to the first master, from which the others fetch them. */
export function writeTaskSecrets(data: DataDirectory, sets: TaskSecrets): void {
  mkdirSync(data.resolve('master-1/secrets'), { recursive: true, mode: 0o700 });
  for (const [id, content] of Object.entries(sets))
    writeFileSync(data.resolve(`master-1/secrets/${id}`), content, {
      encoding: 'base64',
      mode: 0o600,
    });
}
