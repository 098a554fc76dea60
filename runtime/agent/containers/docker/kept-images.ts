/**
 * Docker's containerd image store deletes an image when a build takes its last tag, even if a
 * container runs it. A tag of the agent's own keeps a local image for restarts and rollbacks.
 */
import { createHash } from 'node:crypto';
import type { Logger } from '#actors/ports/actor.ts';
import { anyText, list, nullish, record } from '#protocol/core/checks.ts';
import { type Engine, encodeFilters } from './engine.ts';

const imageList = list(record({ Id: anyText, RepoTags: nullish(list(anyText)) }));

export class KeptImages {
  private readonly engine: Engine;
  private readonly log: Logger;
  /** Several agents, also of different clusters, may share the engine. */
  private readonly repository: string;
  private retained: ReadonlySet<string> | undefined;

  constructor(engine: Engine, agent: string, log: Logger) {
    this.engine = engine;
    this.log = log;
    const hash = createHash('sha256').update(agent).digest('hex');
    this.repository = `mesozoo.invalid/kept-${hash.slice(0, 12)}`;
  }

  /** `tags` are those that the image has now. Rejects with EngineError. */
  async keep(id: string, tags: readonly string[]): Promise<void> {
    const name = this.getName(id);
    if (!tags.includes(name)) await this.engine.request(`POST /images/${id}/tag?repo=${name}`);
  }

  /** Releases all images but those with these ids. Never rejects. */
  async retain(ids: readonly string[]): Promise<void> {
    const before = this.retained;
    this.retained = new Set(ids);
    if (before?.isSubsetOf(this.retained) || this.engine.socket === 'off') return;
    // The next release, or the agent's next start, removes what is left.
    const report = ({ message: reason }: Error) =>
      void this.log.debug('cannot release an image', { reason });
    const route = `GET /images/json?${encodeFilters({ reference: [this.repository] })}`;
    const images = await this.engine.request(route, { reply: imageList }).catch(report);
    for (const { Id, RepoTags } of images ?? [])
      if (!this.retained.has(Id) && RepoTags?.includes(this.getName(Id)))
        await this.engine.find(`DELETE /images/${this.getName(Id)}`).catch(report);
  }

  private getName(id: string): string {
    return `${this.repository}:${id.replace('sha256:', '').slice(0, 16)}`;
  }
}
