/**
 * Tracks this agent's containers in the Docker engine, and removes orphans: containers created just
 * before the agent was killed, or left over while the engine was unavailable.
 */
import { randomBytes } from 'node:crypto';
import type { Logger } from '#actors/ports/actor.ts';
import { anyText, list, nullish, record, table } from '#protocol/core/checks.ts';
import { type Engine, encodeFilters, objectId } from './engine.ts';
import { CONFIG_LABEL, INSTANCE_LABEL, type KeptContainers } from './kept-containers.ts';

const RETRY_MS = 5_000;
export const AGENT_LABEL = 'mesozoo.agent';
const containerList = nullish(
  list(
    record({
      Id: objectId,
      Names: nullish(list(anyText)),
      Labels: nullish(table(anyText)),
      State: nullish(anyText),
    }),
  ),
);

export class ContainerInventory {
  /** The labels of every container of this agent. */
  readonly labels: Readonly<Record<string, string>>;
  readonly kept: KeptContainers;
  private readonly engine: Engine;
  private readonly log: Logger;
  /** The names of containers being created, and the ids of the others. */
  private readonly inUse = new Set<string>();
  private timer: NodeJS.Timeout | undefined;
  private isClosed = false;

  /** `agent` identifies the agent on its host, and is stable across restarts. */
  constructor(engine: Engine, agent: string, kept: KeptContainers, log: Logger) {
    this.kept = kept;
    this.engine = engine;
    this.log = log;
    this.labels = { [AGENT_LABEL]: agent };
  }

  /**
   * Creates a container, which sweeps skip until `remove`. Resolves with its id; rejects with
   * EngineError.
   */
  async create(sandbox: string, body: object): Promise<string> {
    const name = generateName(sandbox);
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

  /**
   * Returns the id of the instance's stopped container that has the same configuration, if there is
   * one. Removes the instance's other containers, except those in use. Rejects with EngineError.
   */
  async reuse(
    sandbox: string,
    labels: Readonly<Record<string, string>>,
  ): Promise<string | undefined> {
    const key = labels[INSTANCE_LABEL]!;
    let reused: string | undefined;
    for (const { Id, Labels } of await this.list(`${INSTANCE_LABEL}=${key}`)) {
      if (this.inUse.has(Id)) continue;
      if (!reused && this.kept.has(key) && Labels?.[CONFIG_LABEL] === labels[CONFIG_LABEL]) {
        reused = Id;
        this.keep(Id);
      } else await this.remove(Id);
    }
    if (reused === undefined) return undefined;
    try {
      // It may have outlived a task that was given up while the engine was unavailable.
      await this.engine.request(`POST /containers/${reused}/stop?t=0`);
      await this.engine.request(`POST /containers/${reused}/rename?name=${generateName(sandbox)}`);
      return reused;
    } catch (error) {
      this.inUse.delete(reused);
      throw error;
    }
  }

  keep(id: string): void {
    this.inUse.add(id);
  }

  /**
   * Also removes the container's anonymous volumes. That of a kept instance is only stopped. On
   * failure, a later sweep retries.
   */
  async remove(id: string, instanceKey?: string): Promise<void> {
    const route = this.isKept(instanceKey)
      ? `POST /containers/${id}/stop?t=0`
      : `DELETE /containers/${id}?force=1&v=1`;
    // A launch must not take the container before the engine has done this.
    this.keep(id);
    await this.engine.find(route).catch(() => this.sweepLater());
    this.inUse.delete(id);
  }

  /** Removes the kept containers of all services but these. */
  retain(services: readonly string[]): void {
    if (this.kept.retain(services)) void this.sweep();
  }

  /** Removes all containers of this agent that are not in use. */
  async sweep(): Promise<void> {
    const found = await this.list().catch(() => this.sweepLater());
    for (const { Id, Names, Labels, State } of found ?? []) {
      if (this.isClosed || [Id, ...(Names ?? [])].some((one) => this.inUse.has(one))) continue;
      const key = Labels?.[INSTANCE_LABEL];
      if (key === undefined) this.log.warn('removing an orphaned container', { name: Names?.[0] });
      if (State === 'running' || !this.isKept(key)) await this.remove(Id, key);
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

  private isKept(instanceKey: string | undefined): boolean {
    return instanceKey !== undefined && this.kept.has(instanceKey);
  }

  private async list(...labels: string[]) {
    const ours = encodeFilters({
      label: [`${AGENT_LABEL}=${this.labels[AGENT_LABEL]}`, ...labels],
    });
    const route = `GET /containers/json?all=1&${ours}`;
    return (await this.engine.request(route, { reply: containerList })) ?? [];
  }
}

function generateName(sandbox: string): string {
  return `mesozoo-${sandbox}-${randomBytes(3).toString('hex')}`;
}
