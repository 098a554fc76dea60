/**
 * Records the images that this agent has pulled, and removes them once nothing needs them. In any
 * doubt an image stays: if the record is lost, no leader answers, or somebody else has tagged it.
 */
import { readFileSync } from 'node:fs';
import { z } from 'zod';
import type { Clock, Logger, TrustedClock } from '#actors/ports/actor.ts';
import { anyText, type Checked, list, nullish, record } from '#protocol/core/checks.ts';
import { normalizeImageName } from '#protocol/services/spec/images.ts';
import { tryRead } from '../../../basics/try-read.ts';
import { replaceFileSync } from '../../../storage/blocking-files.ts';
import type { Engine } from './engine.ts';

const RETENTION_MS = 7 * 86_400_000;
const SWEEP_INTERVAL_MS = 3_600_000;
/** The least time between sweeps. If space is still short, sandboxes are removed meanwhile. */
const PAUSE_MS = 15_000;
/** An engine that hangs delays the removal of sandboxes from a full disk for this long at most. */
const PRECEDENCE_MS = 30_000;

const words = nullish(list(anyText));
const listedImage = record({ Id: anyText, RepoTags: words, RepoDigests: words });
type ListedImage = Checked<typeof listedImage>;

const pulledImage = z.object({
  /** The normalized names by which we have pulled it. */
  names: z.array(z.string()),
  /** A trusted time. Absent from a use until the next `collect`. */
  usedAtMs: z.number().optional(),
});
const storedImages = z.array(z.tuple([z.string(), pulledImage]));

export interface CollectionDeps {
  readonly clock: Pick<Clock, 'uptimeMs' | 'monotonicMs'>;
  readonly trustedClock: Pick<TrustedClock, 'nowMs' | 'stampMs'>;
  /** Whether the disk of the sandboxes, or that of the engine, is low on space. */
  isSpaceShort(engineDirectory: string): boolean;
  /** Asks the leader which of these normalized names and ids the cluster needs. */
  findNeeded(names: string[]): Promise<readonly string[]>;
}

export class PulledImages {
  private readonly engine: Engine;
  private readonly file: string;
  private readonly log: Logger;
  /** By id. */
  private readonly images: Map<string, z.output<typeof pulledImage>>;
  private engineDirectory = '';
  private dueAtUptimeMs = 0;
  private pausedUntilMs = 0;
  /** Monotonic. Undefined between sweeps. */
  private sweepingSinceMs: number | undefined;

  constructor(engine: Engine, file: string, log: Logger) {
    this.engine = engine;
    this.file = file;
    this.log = log;
    this.images = new Map(
      tryRead(() => storedImages.parse(JSON.parse(readFileSync(file, 'utf8')))),
    );
  }

  markUsed(id: string): void {
    const image = this.images.get(id);
    if (image !== undefined) image.usedAtMs = undefined;
  }

  /** Runs `pull`, and records the image unless the engine had it, under any name. Rejects with EngineError. */
  async recordPull<Image extends { Id: string }>(
    name: string,
    signal: AbortSignal,
    pull: () => Promise<Image>,
  ): Promise<Image> {
    const before = await this.list(signal);
    const image = await pull();
    const known = this.images.get(image.Id);
    if (known === undefined && before.has(image.Id)) return image;
    this.images.set(image.Id, { names: [...new Set(known?.names).add(normalizeImageName(name))] });
    this.save();
    return image;
  }

  /** Call periodically. Starts a sweep if one is due, and returns whether it may still free space. */
  collect(deps: CollectionDeps): boolean {
    const { clock, trustedClock } = deps;
    if (this.sweepingSinceMs !== undefined)
      return clock.monotonicMs() - this.sweepingSinceMs < PRECEDENCE_MS;
    if (this.images.size === 0) return false;
    // A later time than this was stored while the clock was ahead.
    const stampMs = trustedClock.stampMs();
    for (const image of this.images.values())
      image.usedAtMs = Math.min(image.usedAtMs ?? stampMs, stampMs);
    if (clock.monotonicMs() < this.pausedUntilMs) return false;
    if (clock.uptimeMs() < this.dueAtUptimeMs && !deps.isSpaceShort(this.engineDirectory))
      return false;
    this.sweepingSinceMs = clock.monotonicMs();
    this.dueAtUptimeMs = clock.uptimeMs() + SWEEP_INTERVAL_MS;
    void this.sweep(deps)
      .catch(({ message: reason }: Error) => {
        this.log.debug('cannot collect images', { reason });
        this.dueAtUptimeMs = 0;
      })
      .finally(() => {
        this.pausedUntilMs = clock.monotonicMs() + PAUSE_MS;
        this.sweepingSinceMs = undefined;
      });
    return true;
  }

  private async sweep(deps: CollectionDeps): Promise<void> {
    const { engine, images } = this;
    const oldestFirst = [...images].sort(([, a], [, b]) => a.usedAtMs! - b.usedAtMs!);
    const info = { reply: record({ DockerRootDir: anyText }) };
    this.engineDirectory ||= (await engine.request('GET /info', info)).DockerRootDir;
    const listed = await this.list();
    const getNames = (id: string) => [
      id,
      ...listReferences(listed.get(id)).map(normalizeImageName),
    ];
    const needed = new Set(await deps.findNeeded(oldestFirst.flatMap(([id]) => getNames(id))));
    // These include the containers of other agents and of people, also stopped ones.
    const containers = { reply: list(record({ ImageID: anyText })) };
    for (const { ImageID } of await engine.request('GET /containers/json?all=1', containers))
      needed.add(ImageID);
    for (const [id] of oldestFirst) {
      const image = images.get(id)!;
      // A launch has used it, or pulled it again, since this sweep began.
      if (image.usedAtMs === undefined) continue;
      if (!listed.has(id)) images.delete(id);
      else if (getNames(id).some((name) => needed.has(name)))
        image.usedAtMs = deps.trustedClock.stampMs();
      else if (
        deps.trustedClock.nowMs() - image.usedAtMs > RETENTION_MS ||
        deps.isSpaceShort(this.engineDirectory)
      )
        await this.remove(id).catch(({ message: reason }: Error) =>
          this.log.debug('cannot remove an image', { id, reason }),
        );
    }
    this.save();
  }

  private async remove(id: string): Promise<void> {
    const image = this.images.get(id)!;
    // A tag may have moved to another image since the listing.
    const references = listReferences(
      await this.engine.find(`GET /images/${id}/json`, { reply: listedImage }),
    );
    const isForeignTag = (one: string) =>
      !one.includes('@') && !image.names.includes(normalizeImageName(one));
    if (references.some(isForeignTag)) return;
    // Without force, the engine removes an image by its id only if it has at most one name.
    for (const name of [...references, id])
      await this.engine.find(`DELETE /images/${name}?noprune=1`);
    if (this.images.get(id) === image) this.images.delete(id);
    this.log.info('removed an unused image', { names: image.names });
  }

  private async list(signal?: AbortSignal): Promise<Map<string, ListedImage>> {
    const images = await this.engine.request('GET /images/json?all=1', {
      signal,
      reply: list(listedImage),
    });
    return new Map(images.map((image) => [image.Id, image]));
  }

  private save(): void {
    try {
      replaceFileSync(this.file, JSON.stringify([...this.images]), { isSynced: true });
    } catch (error) {
      // The next sweep tries again.
      this.log.warn('cannot record the pulled images', { reason: (error as Error).message });
    }
  }
}

/** Returns the tags, and then the digests. Old engines list `<none>` for an image without any. */
function listReferences(image: ListedImage | undefined): string[] {
  return [...(image?.RepoTags ?? []), ...(image?.RepoDigests ?? [])].filter(
    (name) => !name.startsWith('<none>'),
  );
}
