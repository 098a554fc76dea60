/**
 * Reads and writes the host registry znode, and reads the cluster's clock. Several supervisors
 * write the znode, so every update is a compare-and-set on its version.
 */

import type { CoordClient } from '#actors/client/contract.ts';
import { systemAcl } from '#actors/client/system-acl.ts';
import { closeEarlierUpgrade } from '#formats/host.ts';
import { type Keyring, type SecretSource, toSystemDigest } from '#protocol/auth/keyring.ts';
import { decodeClusterVersion, isOlderMinorRelease } from '#protocol/core/cluster-version.ts';
import { ignoreCodes, MesozooError } from '#protocol/core/errors.ts';
import type { CallRequest } from '#protocol/nats/calls.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { ZnodeReplies, ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import type { Reporter } from '../../core/reporter.ts';
import { type HostRegistry, registrySchema } from '../model/registry.ts';
import { findOrder, type Order, type Report } from '../model/upgrade-record.ts';

export interface VersionedRegistry extends HostRegistry {
  /** The znode's version; -1 if the znode does not exist. */
  readonly version: number;
}

/** The limit on attempts of an update that keeps conflicting with other writers. */
const ATTEMPTS_MAX = 20;
const DEADLINE_MS = 2_000;

export const createEmptyRegistry = (): VersionedRegistry => ({
  ...registrySchema.parse({}),
  version: -1,
});

/** Throws INTERNAL. */
export function parseRegistry(data: Uint8Array | string, version: number): VersionedRegistry {
  try {
    const stored = registrySchema.parse(JSON.parse(Buffer.from(data).toString()));
    const { rollout } = stored;
    return { ...stored, ...(rollout && { rollout: closeEarlierUpgrade(rollout) }), version };
  } catch (cause) {
    throw new MesozooError(
      'INTERNAL',
      `the host registry in ${treePaths.hostRegistry} is not valid: undo the last write to it, or restore a backup`,
      { cause },
    );
  }
}

/** Watches the registry. An invalid one is reported, because it must not stop every supervisor. */
export function followRegistry(
  tree: Pick<CoordClient, 'follow'>,
  reporter: Pick<Reporter, 'warn'>,
  onChange: (registry: VersionedRegistry) => void,
): { stop(): void } {
  return tree.follow('get', treePaths.hostRegistry, (answer) => {
    // The znode may not exist yet, or our session may have expired. The watch goes on in both
    // cases.
    if (!answer.ok || answer.value.kind !== 'get') return;
    try {
      onChange(parseRegistry(answer.value.data, answer.value.version));
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      reporter.warn(error.message);
    }
  });
}

export class HostRegistryStore {
  /**
   * The last result of `readClusterTimeMs`. Whatever had expired by then is known to be expired
   * without another write.
   */
  lastClusterTimeMs = 0;
  private readonly connection: Connection;
  private readonly digest: () => Keyring;
  private lastUpdate: Promise<unknown> = Promise.resolve();

  constructor(connection: Connection, systemSecret: SecretSource) {
    this.connection = connection;
    this.digest = toSystemDigest(systemSecret);
  }

  /** A linearizable read. Rejects with MesozooError. */
  async read(): Promise<VersionedRegistry> {
    const found = await this.call('znode.get', { path: treePaths.hostRegistry }).catch(
      ignoreCodes('NO_NODE'),
    );
    return found === undefined
      ? createEmptyRegistry()
      : parseRegistry(found.data ?? '', found.stat.version);
  }

  /**
   * Writes a znode and returns its mtime, so that all join servers use the quorum's clock instead
   * of their own.
   */
  async readClusterTimeMs(): Promise<number> {
    this.lastClusterTimeMs = (await this.touch(treePaths.clock)).mtimeMs;
    return this.lastClusterTimeMs;
  }

  async readClusterVersion(): Promise<string> {
    return (await this.readRoot()).clusterVersion;
  }

  /** Never lowers the cluster version. Rejects with MesozooError. */
  async raiseClusterVersion(finalized: string): Promise<void> {
    for (;;) {
      const { clusterVersion, version } = await this.readRoot();
      if (!isOlderMinorRelease(clusterVersion, finalized)) return;
      await this.call('znode.set', { path: treePaths.root, data: finalized, version }).catch(
        ignoreCodes('BAD_VERSION'),
      );
    }
  }

  /** Writes an empty system znode, and creates it if necessary. */
  async touch(path: string): Promise<ZnodeReplies['set']['stat']> {
    const written =
      (await this.call('znode.set', { path, data: '' }).catch(ignoreCodes('NO_NODE'))) ??
      (await this.call('znode.create', { path, acl: systemAcl(this.digest) }).catch(
        ignoreCodes('NODE_EXISTS'),
      ));
    // If another supervisor has created the znode between our two requests, we write it again.
    return written?.stat ?? this.touch(path);
  }

  /**
   * Applies `change` and resolves with the resulting registry. `change` must be idempotent: after a
   * lost reply it is applied to its own result. Rejects with whatever `change` throws, or with
   * MesozooError.
   */
  update(change: (registry: HostRegistry) => HostRegistry): Promise<VersionedRegistry> {
    // Local updates are serialized; otherwise a hundred hosts that join at once would keep
    // conflicting.
    const changed = this.lastUpdate.then(() => this.compareAndSet(change));
    this.lastUpdate = changed.catch(() => undefined);
    return changed;
  }

  /** Stores a host's report, and resolves with its current order. */
  async report(hostKey: string, report: Report): Promise<Order | undefined> {
    const updated = await this.update(({ rollout, ...registry }) => ({
      ...registry,
      rollout: rollout && { ...rollout, reports: { ...rollout.reports, [hostKey]: report } },
    }));
    return findOrder(updated.rollout, hostKey);
  }

  private async readRoot() {
    const { data, stat } = await this.call('znode.get', { path: treePaths.root });
    return { clusterVersion: decodeClusterVersion(Buffer.from(data ?? '')), version: stat.version };
  }

  private async compareAndSet(
    change: (registry: HostRegistry) => HostRegistry,
  ): Promise<VersionedRegistry> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      const current = await this.read();
      const data = serialize(change(current));
      if (data === serialize(current)) return current;
      const path = treePaths.hostRegistry;
      const written = await (current.version < 0
        ? this.call('znode.create', { path, data, acl: systemAcl(this.digest) })
        : this.call('znode.set', { path, data, version: current.version })
      ).catch(ignoreCodes('BAD_VERSION', 'NODE_EXISTS'));
      if (written !== undefined) return parseRegistry(data, written.stat.version);
    }
    throw new MesozooError(
      'TOO_MANY_REQUESTS',
      'the host registry is changing too often: try again',
    );
  }

  /** Writes are repeated too: their callers expect BAD_VERSION and NODE_EXISTS. */
  private call<Name extends `znode.${ZnodeRequestName}`>(name: Name, request: CallRequest<Name>) {
    return this.connection.call<Name>(
      name,
      { ...request, auth: [{ scheme: 'digest', auth: this.digest().current }] },
      { idempotent: true, deadlineMs: DEADLINE_MS },
    );
  }
}

function serialize(registry: HostRegistry): string {
  return JSON.stringify(registrySchema.parse(registry));
}
