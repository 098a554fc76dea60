/**
 * Keeps the last complete list of the host's GPUs. An agent that starts while one has failed, or
 * before the driver answers, then withdraws them, and still has the total that jobs wait for.
 */
import { existsSync, readFileSync } from 'node:fs';
import type { Gpu } from '#actors/agent/model/gpus.ts';
import type { Logger } from '#actors/ports/actor.ts';
import { replaceFileSync } from '../../../storage/blocking-files.ts';
import { readBootId } from '../../linux/proc.ts';

/** Errors are only logged, because an agent must start with a full disk. */
export class GpuInventory {
  private readonly path: string;
  private readonly log: Logger;

  constructor(path: string, log: Logger) {
    this.path = path;
    this.log = log;
  }

  save(gpus: readonly Gpu[]): void {
    try {
      replaceFileSync(this.path, JSON.stringify({ bootId: readBootId(), gpus }));
    } catch (error) {
      this.log.warn('cannot save the list of GPUs', { path: this.path, error });
    }
  }

  /** Returns the saved list. Given `found`, only if it is of this boot and has all those GPUs. */
  restore(found?: readonly Gpu[]): Gpu[] | undefined {
    if (!existsSync(this.path)) return undefined;
    try {
      const saved = JSON.parse(readFileSync(this.path, 'utf8')) as { bootId: string; gpus: Gpu[] };
      if (found === undefined) return saved.gpus;
      const ids = new Set(saved.gpus.map(({ id }) => id));
      const isCurrent = saved.bootId === readBootId() && found.every(({ id }) => ids.has(id));
      return isCurrent ? saved.gpus : undefined;
    } catch (error) {
      this.log.warn('cannot read the list of GPUs', { path: this.path, error });
      return undefined;
    }
  }
}
