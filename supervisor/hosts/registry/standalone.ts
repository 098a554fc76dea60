/** Lists the first host in the registry before its first invitation, so that masters expect it. */
import { hostname } from 'node:os';
import type { Transport } from '#actors/ports/actor.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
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
}

export function registerStandalone(deps: StandaloneDeps): Reconciler {
  const { data, options, transport, keyring } = deps;
  const close = () => Promise.resolve();
  const connection = createConnection(createPorts(transport), DEFAULT_CLUSTER, close);
  const store = new HostRegistryStore(connection, keyring);
  // The host keeps its first name, because waiting tasks may ask for it.
  const describe = (name = deriveHostName(hostname())) => ({
    name,
    address: '127.0.0.1',
    coords: [...data.readCoords().present],
    masters: options.masters,
    agents: options.agents,
  });
  const reconciler = new Reconciler(
    () =>
      store.update((old) => ({
        ...old,
        standalone: old.hosts.length > 0 ? undefined : describe(old.standalone?.name),
      })),
    // A missing quorum and an invalid registry are reported elsewhere.
    () => undefined,
  );
  void reconciler.run();
  return reconciler;
}
