/**
 * Creates the Docker networks of applications when a launch needs them, and removes those that no
 * service has any more. The engine has the only record, so every step can be repeated after a crash.
 */

import { createHash } from 'node:crypto';
import type { Logger } from '#actors/ports/actor.ts';
import type { ImageSpec } from '#actors/ports/containers.ts';
import { anyText, type Checked, list, nullish, record, table } from '#protocol/core/checks.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AttachedNetwork, NetworkAttachment } from '#protocol/services/spec/networks.ts';
import { type Engine, EngineError, encodeFilters, objectId } from './engine.ts';
import { AGENT_LABEL, type ContainerInventory } from './inventory.ts';
import { BUILT_IN_NETWORKS } from './parameters.ts';
import { getFixedAddress, planSubnet } from './subnets.ts';

const KEY_LABEL = 'mesozoo.network';
/** Another agent of the host may take a subnet between its probe and its use. */
const CREATE_TRIES = 5;
const SWEEP_RETRY_MS = 5_000;
const SWEEP_REPLY_MS = 5_000;

const network = record({
  Id: objectId,
  Name: anyText,
  Labels: nullish(table(anyText)),
  IPAM: record({ Config: nullish(list(record({ Subnet: nullish(anyText) }))) }),
});
const containerStates = list(record({ State: nullish(anyText) }));
type Network = Checked<typeof network>;
type CreateBody = { readonly HostConfig: object };

/** A container's settings on one network. `config` is the engine's `EndpointSettings`. */
interface NetworkEndpoint {
  readonly name: string;
  readonly config: object;
}

export class PrivateNetworks {
  private readonly engine: Engine;
  private readonly inventory: ContainerInventory;
  private readonly agent: string;
  private readonly log: Logger;
  /** Changes run one at a time, because engines before 25 allow two networks with one name. */
  private queue: Promise<unknown> = Promise.resolve();
  /** The keys of the networks that services have. Undefined until the master has named them. */
  private retained: ReadonlySet<string> | undefined;
  /** The sandboxes whose containers the engine may not list yet. */
  private readonly attaching = new Set<string>();
  private hasNetworks = false;
  private timer: NodeJS.Timeout | undefined;

  constructor(engine: Engine, inventory: ContainerInventory, log: Logger) {
    this.engine = engine;
    this.inventory = inventory;
    this.agent = inventory.labels[AGENT_LABEL]!;
    this.log = log;
  }

  /** Like `ContainerInventory.create`, on the networks that the task may join. `reusedId` only joins them. */
  async createContainer(
    sandbox: string,
    body: CreateBody,
    { attachment, network }: ImageSpec,
    reusedId?: string,
  ): Promise<string> {
    if (attachment === undefined) {
      await this.requirePublic(network);
      return reusedId ?? this.inventory.create(sandbox, body);
    }
    this.hasNetworks = true;
    this.attaching.add(sandbox);
    try {
      const endpoints = await this.listEndpoints(attachment);
      if (reusedId === undefined) return await this.createAttached(sandbox, body, endpoints);
      for (const endpoint of endpoints) await this.reconnect(reusedId, endpoint);
      return reusedId;
    } finally {
      this.attaching.delete(sandbox);
      // An application may have been removed during the launch.
      this.sweepLater();
    }
  }

  /** Removes all networks but these, each once it has no container. Never rejects. */
  async retain(keys: readonly string[]): Promise<void> {
    const before = this.retained;
    this.retained = new Set(keys);
    if (before === undefined || !before.isSubsetOf(this.retained)) await this.sweep();
  }

  /** Rejects with LAUNCH_FAILED if the name or id is that of a private network, or of none. */
  private async requirePublic(name: string): Promise<void> {
    if (BUILT_IN_NETWORKS.includes(name)) return;
    const { Labels } = await this.engine.request(`GET /networks/${name}`, { reply: network });
    if (Labels?.[KEY_LABEL] !== undefined)
      throw new MesozooError(
        'LAUNCH_FAILED',
        `the network ${name} is private to an application: use "mesozoo service run" to run a command there`,
      );
  }

  /** Creates the missing networks. */
  private async listEndpoints({ networks, addressIndex }: NetworkAttachment) {
    const endpoints: NetworkEndpoint[] = [];
    for (const wanted of networks) {
      const found = await this.enqueue(() => this.ensure(wanted));
      const IPAMConfig =
        addressIndex === undefined
          ? undefined
          : { IPv4Address: getFixedAddress(getSubnet(found), addressIndex) };
      endpoints.push({ name: found.Name, config: { Aliases: wanted.aliases, IPAMConfig } });
    }
    return endpoints;
  }

  /** Engines before 25 create a container with only one network. */
  private async createAttached(
    sandbox: string,
    body: CreateBody,
    [first, ...others]: readonly NetworkEndpoint[],
  ): Promise<string> {
    const id = await this.inventory.create(sandbox, {
      ...body,
      HostConfig: { ...body.HostConfig, NetworkMode: first!.name },
      NetworkingConfig: { EndpointsConfig: { [first!.name]: first!.config } },
    });
    try {
      for (const endpoint of others) await this.connect(id, endpoint);
      return id;
    } catch (error) {
      await this.inventory.remove(id);
      throw error;
    }
  }

  private connect(id: string, { name, config }: NetworkEndpoint): Promise<void> {
    const body = { Container: id, EndpointConfig: config };
    return this.engine.request(`POST /networks/${name}/connect`, { body });
  }

  /** A stopped container refers to its network by an id, which `mesozoo down` and `up` replace. */
  private async reconnect(id: string, endpoint: NetworkEndpoint): Promise<void> {
    const body = { Container: id, Force: true };
    // This fails if an earlier launch has ended between the two steps.
    await this.engine
      .request(`POST /networks/${endpoint.name}/disconnect`, { body })
      .catch(() => undefined);
    await this.connect(id, endpoint);
  }

  private async ensure({ key, label, isInternal }: AttachedNetwork): Promise<Network> {
    const hash = createHash('sha256').update(`${this.agent} ${key}`).digest('hex');
    const name = `mesozoo-${label}-${hash.slice(0, 12)}`;
    for (let tries = 1; ; tries++)
      try {
        const existing = await this.find(name);
        if (existing !== undefined) return existing;
        const IPAM = { Config: [planSubnet(await this.probeSubnet(`${name}.probe`))] };
        return await this.create(name, key, { Internal: isInternal, IPAM });
      } catch (cause) {
        // Without a status the engine has not answered. We retry only what it has refused.
        if (!(cause instanceof EngineError) || cause.status === undefined) throw cause;
        if (tries < CREATE_TRIES) continue;
        throw new MesozooError(
          'LAUNCH_FAILED',
          `Docker cannot create the network ${label} (${cause.message}): remove unused networks, or extend the engine's default-address-pools`,
          { cause },
        );
      }
  }

  /**
   * Only the engine knows its address pools and avoids the host's routes, but it allows fixed
   * addresses only in a subnet that the client has named. So a temporary network finds one.
   */
  private async probeSubnet(name: string): Promise<string> {
    // The temporary network exists already if an earlier try was interrupted before its removal.
    const probe = (await this.find(name)) ?? (await this.create(name, 'probe', {}));
    await this.engine.find(`DELETE /networks/${probe.Id}`);
    return getSubnet(probe);
  }

  private find(name: string): Promise<Network | undefined> {
    return this.engine.find(`GET /networks/${name}`, { reply: network });
  }

  private async create(Name: string, key: string, settings: object): Promise<Network> {
    const Labels = { [AGENT_LABEL]: this.agent, [KEY_LABEL]: key };
    const body = { Name, Labels, Driver: 'bridge', CheckDuplicate: true, ...settings };
    await this.engine.request('POST /networks/create', { body });
    return this.engine.request(`GET /networks/${Name}`, { reply: network });
  }

  private async sweep(): Promise<void> {
    if (this.retained === undefined || this.engine.socket === 'off') return;
    await this.enqueue(() => this.removeUnused()).catch(({ message: reason }: Error) => {
      this.log.debug('cannot remove unused networks', { reason });
      // A host without an engine is not asked again.
      if (this.hasNetworks) this.sweepLater();
    });
  }

  private async removeUnused(): Promise<void> {
    const { engine } = this;
    const options = { idleTimeoutMs: SWEEP_REPLY_MS };
    const ours = encodeFilters({ label: [`${AGENT_LABEL}=${this.agent}`] });
    const found = await engine.request(`GET /networks?${ours}`, {
      ...options,
      reply: list(network),
    });
    this.hasNetworks ||= found.length > 0;
    for (const { Id, Name, Labels } of found) {
      if (this.retained!.has(Labels?.[KEY_LABEL] ?? '')) continue;
      // A launch may be about to use this network. It schedules another sweep when it has finished.
      if (this.attaching.size > 0) return;
      // The engine would remove the network of a container that has not started yet.
      const route = `GET /containers/json?all=1&${encodeFilters({ network: [Name] })}`;
      const containers = await engine.request(route, { ...options, reply: containerStates });
      if (containers.some(({ State }) => State !== 'exited')) this.sweepLater();
      else await engine.find(`DELETE /networks/${Id}`, options);
    }
  }

  private sweepLater(): void {
    this.timer ??= setTimeout(() => {
      this.timer = undefined;
      void this.sweep();
    }, SWEEP_RETRY_MS).unref();
  }

  private enqueue<Result>(change: () => Promise<Result>): Promise<Result> {
    const result = this.queue.then(change, change);
    this.queue = result;
    return result;
  }
}

function getSubnet({ Name, IPAM }: Network): string {
  const subnet = IPAM.Config?.find(({ Subnet }) => /^[\d.]+\/\d+$/.test(Subnet ?? ''))?.Subnet;
  if (subnet) return subnet;
  throw new MesozooError('LAUNCH_FAILED', `the network ${Name} has no IPv4 subnet: remove it`);
}
