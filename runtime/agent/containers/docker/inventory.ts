/**
 * The containers that this agent has in the engine. It removes orphans, which no attempt stands for: made just before the
 * agent was killed, or left while the engine was away.
 */
import { randomBytes } from 'node:crypto';
import type { Logger } from '../../../../actors/ports/actor.ts';
import { type Engine, filters } from './engine.ts';

const AGAIN_MS = 5_000;
const AGENT_LABEL = 'mesozoo.agent';

export class Inventory {
  /** Every container of this agent is made with them. */
  readonly labels: Readonly<Record<string, string>>;
  private readonly engine: Engine;
  private readonly log: Logger;
  /** Names of those that are being made, ids of the others. */
  private readonly inUse = new Set<string>();
  private timer: NodeJS.Timeout | undefined;
  private isClosed = false;

  /** `agent` is the same after a restart, and another for each agent of the machine. */
  constructor(engine: Engine, agent: string, log: Logger) {
    this.engine = engine;
    this.log = log;
    this.labels = { [AGENT_LABEL]: agent };
  }

  /** Makes one, which is kept until `remove`. Gives its id; rejects with EngineError. */
  async create(sandbox: string, body: object): Promise<string> {
    const name = `mesozoo-${sandbox}-${randomBytes(3).toString('hex')}`;
    this.inUse.add(`/${name}`);
    try {
      const route = `POST /containers/create?name=${name}`;
      const { Id } = await this.engine.ask<{ Id: string }>(route, { body });
      this.keep(Id);
      return Id;
    } catch (error) {
      // It may be there although the answer is not.
      this.sweepLater();
      throw error;
    } finally {
      this.inUse.delete(`/${name}`);
    }
  }

  keep(id: string): void {
    this.inUse.add(id);
  }

  /** With its nameless volumes. What cannot be removed now is later. */
  async remove(id: string): Promise<void> {
    await this.engine.find(`DELETE /containers/${id}?force=1&v=1`).catch(() => this.sweepLater());
    this.inUse.delete(id);
  }

  /** Removes all that are not kept. */
  async sweep(): Promise<void> {
    const ours = filters({ label: [`${AGENT_LABEL}=${this.labels[AGENT_LABEL]}`] });
    const found = await this.engine
      .ask<{ Id: string; Names: string[] | null }[]>(`GET /containers/json?all=1&${ours}`)
      .catch(() => this.sweepLater());
    for (const { Id, Names } of found ?? []) {
      if (this.isClosed || [Id, ...(Names ?? [])].some((one) => this.inUse.has(one))) continue;
      this.log.warn('a container that no attempt stands for is removed', { name: Names?.[0] });
      await this.remove(Id);
    }
  }

  sweepLater(): undefined {
    if (this.isClosed) return;
    this.timer ??= setTimeout(() => {
      this.timer = undefined;
      void this.sweep();
    }, AGAIN_MS).unref();
  }

  close(): void {
    this.isClosed = true;
    clearTimeout(this.timer);
  }
}
