/** Lists the first host in the registry before its first invitation, so that masters expect it. */
import { hostname } from 'node:os';
import type { CoordClient } from '#actors/client/contract.ts';
import type { Transport } from '#actors/ports/actor.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { createConnection } from '#runtime/nats/client-connection.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import type { DataDirectory } from '../../config/data-directory.ts';
import type { UpOptions } from '../../config/options.ts';
import { Reconciler } from '../../core/reconciler.ts';
import { createPorts } from '../../nats/tree-session.ts';
import { deriveHostName } from '../model/enrollment.ts';
import { HostRegistryStore } from './store.ts';

export interface StandaloneDeps {
  readonly data: DataDirectory;
  readonly options: Pick<UpOptions, 'masters' | 'agents'>;
  readonly transport: Transport;
  readonly keyring: SecretSource;
  /** Undefined with an external NATS server. */
  readonly tree: Pick<CoordClient, 'follow'> | undefined;
}

export function registerStandalone(deps: StandaloneDeps): Reconciler {
  const { data, options, transport, keyring, tree } = deps;
  const close = () => Promise.resolve();
  const connection = createConnection(createPorts(transport), DEFAULT_CLUSTER, close);
  const store = new HostRegistryStore(connection, keyring);
  const describe = () => ({
    name: deriveHostName(hostname()),
    address: '127.0.0.1',
    coords: [...data.readCoords().present],
    masters: options.masters,
    agents: options.agents,
  });
  const reconciler = new Reconciler(
    () =>
      store.update((old) => ({
        ...old,
        standalone: old.hosts.length > 0 ? undefined : describe(),
      })),
    // A missing quorum and an invalid registry are reported elsewhere.
    () => undefined,
  );
  // A command of release 1.2 drops the entry when it writes the registry.
  tree?.follow('exists', treePaths.hostRegistry, () => void reconciler.run());
  void reconciler.run();
  return reconciler;
}
