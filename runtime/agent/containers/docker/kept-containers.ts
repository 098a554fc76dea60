/**
 * Keeps the container of an instance between its tasks, so that a restart finds its files, as under
 * Docker Compose. Each such instance has a directory on the agent, which lasts until its service is
 * removed. The container mounts its sandbox through a link in there, which the engine resolves at
 * each start.
 */
import { hash } from 'node:crypto';
import { existsSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import type { KeptInstance } from '#actors/ports/containers.ts';
import { makeTraversable } from '#runtime/storage/traversable.ts';
import { succeeds, tryRead } from '../../../basics/try-read.ts';
import { CLOSED_VOLUMES } from '../../host/closed-volumes.ts';

export const INSTANCE_LABEL = 'mesozoo.instance';
export const CONFIG_LABEL = 'mesozoo.config-hash';
/** A container's variables are fixed when it is created, so it gets none that describe one task. */
const TASK_VARIABLE =
  /^MESOZOO_(TASK_(ID|NUMBER|TOKEN)|ATTEMPT_ID|(START|END)_TIME|RESTARTS|AGENT_(URL|ONLY))=/;

interface CreateBody {
  readonly Env: readonly string[];
  readonly Labels: Readonly<Record<string, string>>;
}

export class KeptContainers {
  private readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  has(key: string): boolean {
    return existsSync(join(this.directory, key));
  }

  getWorkLink(key: string): string {
    return join(this.directory, key, 'work');
  }

  /** Points the instance's link to the sandbox of its next task. Throws file system errors. */
  add(key: string, work: string): void {
    makeTraversable(this.directory);
    makeTraversable(join(this.directory, key));
    rmSync(this.getWorkLink(key), { recursive: true, force: true });
    symlinkSync(work, this.getWorkLink(key));
  }

  /** Forgets the instances of all other services, and returns whether there were any. */
  retain(services: readonly string[]): boolean {
    const keys = tryRead(() => readdirSync(this.directory)) ?? [];
    const removed = keys.filter((key) => !services.includes(key.split('@')[0]!));
    // What a read-only disk refuses is tried again with the next catalog.
    for (const key of removed)
      succeeds(() => rmSync(join(this.directory, key), { recursive: true }));
    return removed.length > 0;
  }
}

/** The result is a file name. */
export function toInstanceKey({ service, index, owner = '' }: KeptInstance): string {
  return [service, index, owner].map(encodeURIComponent).join('@');
}

/**
 * Returns a body that is the same for each task of an unchanged instance. `otherSettings` are those
 * outside the body whose change also needs a new container.
 */
export function toKeptBody<Body extends CreateBody>(
  body: Body,
  key: string,
  otherSettings: unknown,
): Body {
  const { 'mesozoo.attempt': _, ...Labels } = body.Labels;
  const stable = { ...body, Labels, Env: body.Env.filter((pair) => !TASK_VARIABLE.test(pair)) };
  // The first launch closes a volume, and leaves a link at the path that its container has.
  const config = JSON.stringify([stable, otherSettings]).replaceAll(`/${CLOSED_VOLUMES}/`, '/');
  const configHash = hash('sha256', config);
  return { ...stable, Labels: { ...Labels, [INSTANCE_LABEL]: key, [CONFIG_LABEL]: configHash } };
}
