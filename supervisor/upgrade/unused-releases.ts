/** Frees the disk space of earlier releases when an upgrade is finalized. */
import { readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Systemd } from '../boot/systemd.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { which } from '../core/programs.ts';
import { getReleasePath } from '../install/release-links.ts';

/** Also removes what an interrupted staging has left. Rejects with the errors of `node:fs`. */
export async function removeUnusedReleases(data: DataDirectory): Promise<void> {
  const names = await readdir(getReleasePath(data)).catch(() => []);
  let unused = names.filter((name) => /^[0-9a-f]{64}(\.partial-\w+)?$/.test(name));
  for (const readReference of listReferences(data)) {
    if (unused.length === 0) return;
    try {
      const text = readReference();
      unused = unused.filter((name) => !text.includes(name));
    } catch (error) {
      // The process has exited, or belongs to another account.
      const { code = '' } = error as NodeJS.ErrnoException;
      if (!['ENOENT', 'ESRCH', 'EACCES', 'EPERM'].includes(code)) throw error;
    }
  }
  for (const name of unused) {
    // Under its own name, a partly deleted release would count as staged.
    const partial = getReleasePath(data, `${name.slice(0, 64)}.partial-${Date.now()}`);
    await rename(getReleasePath(data, name), partial);
    await rm(partial, { recursive: true, force: true });
  }
}

/**
 * Returns readers of all texts that may name a release. The proxy has its release in its arguments,
 * a Slurm job in its PATH, and Node or nats-server as its program. A task's wrapper needs none,
 * because it loads all of its files at its start.
 */
function listReferences(data: DataDirectory): (() => string)[] {
  const pids = readdirSync('/proc').filter(Number);
  const files = pids
    .flatMap((pid) => ['cmdline', 'environ'].map((file) => `/proc/${pid}/${file}`))
    // The supervisor's initial environment names the previous release, as its fallback.
    .filter((file) => file !== `/proc/${process.pid}/environ`);
  const systemd = new Systemd();
  const unit = systemd.findUnit(data.path);
  if (unit !== undefined) files.push(join(systemd.directory, unit));
  const commands = ['mesozoo', 'sbatch'].flatMap((name) => which(name) ?? []);
  return [
    ...[getReleasePath(data, 'current'), ...commands].map((link) => () => realpathSync(link)),
    ...pids.map((pid) => () => readlinkSync(`/proc/${pid}/exe`)),
    ...files.map((file) => () => readFileSync(file, 'latin1')),
  ];
}
