/**
 * Tracks this agent's containers in the Docker engine, and removes orphans: containers created just
 * before the agent was killed, or left over while the engine was unavailable.
 */
import { randomBytes } from 'node:crypto';
import type { Logger } from '#actors/ports/actor.ts';
import { anyText, list, nullish, record } from '#protocol/core/checks.ts';
import { type Engine, encodeFilters, objectId } from './engine.ts';

const RETRY_MS = 5_000;
export const AGENT_LABEL = 'mesozoo.agent';
const containerList = nullish(list(record({ Id: objectId, Names: nullish(list(anyText)) })));

export class ContainerInventory {
  /** The labels of every container of this agent. */
  readonly labels: Readonly<Record<string, string>>;
  private readonly engine: Engine;
  private readonly log: Logger;
  /** The names of containers being created, and the ids of the others. */
  private readonly inUse = new Set<string>();
  private timer: NodeJS.Timeout | undefined;
  private isClosed = false;

  /** `agent` identifies the agent on its host, and is stable across restarts. */
  constructor(engine: Engine, agent: string, log: Logger) {
    this.engine = engine;
    this.log = log;
    this.labels = { [AGENT_LABEL]: agent };
  }

  /**
   * Creates a container, which sweeps skip until `remove`. Resolves with its id; rejects with
   * EngineError.
   */
  async create(sandbox: string, body: object): Promise<string> {
    const name = `mesozoo-${sandbox}-${randomBytes(3).toString('hex')}`;
    this.inUse.add(`/${name}`);
    try {
      const route = `POST /containers/create?name=${name}`;
      const { Id } = await this.engine.request(route, { body, reply: record({ Id: objectId }) });
      this.keep(Id);
      return Id;
    } catch (error) {
      // The container may exist even though the response was lost.
      this.sweepLater();
      throw error;
    } finally {
      this.inUse.delete(`/${name}`);
    }
  }

  keep(id: string): void {
    this.inUse.add(id);
  }

  /** Also removes the container's anonymous volumes. On failure, a later sweep retries. */
  async remove(id: string): Promise<void> {
    await this.engine.find(`DELETE /containers/${id}?force=1&v=1`).catch(() => this.sweepLater());
    this.inUse.delete(id);
  }

  /** Removes all containers of this agent that are not in use. */
  async sweep(): Promise<void> {
    const ours = encodeFilters({ label: [`${AGENT_LABEL}=${this.labels[AGENT_LABEL]}`] });
    const found = await this.engine
      .request(`GET /containers/json?all=1&${ours}`, { reply: containerList })
      .catch(() => this.sweepLater());
    for (const { Id, Names } of found ?? []) {
      if (this.isClosed || [Id, ...(Names ?? [])].some((one) => this.inUse.has(one))) continue;
      this.log.warn('removing an orphaned container', { name: Names?.[0] });
      await this.remove(Id);
    }
  }

  sweepLater(): undefined {
    if (this.isClosed) return;
    this.timer ??= setTimeout(() => {
      this.timer = undefined;
      void this.sweep();
    }, RETRY_MS).unref();
  }

  close(): void {
    this.isClosed = true;
    clearTimeout(this.timer);
  }
}
