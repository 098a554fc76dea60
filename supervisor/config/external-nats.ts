/**
 * The logins for an external NATS server, which `mesozoo up` saves in the data directory. The file
 * has the format of the command line's configuration, so that `--config` can name it.
 */

import { z } from 'zod';
import type { Login } from '#protocol/auth/logins.ts';
import { type NatsAddress, readAddress, toLogin } from '#runtime/nats/login/address.ts';
import { EXTERNAL_NATS_FILE } from '../core/paths.ts';
import type { DataDirectory } from './data-directory.ts';

export interface ExternalNats {
  /** The one login of all servers. Undefined if each has the password of its role. */
  readonly servers?: NatsAddress | undefined;
  /** The login of commands. Its address and TLS settings apply to the roles too. */
  readonly client: NatsAddress;
}

const context = z.looseObject({ nats: z.string() });
const schema = z.object({ contexts: z.object({ servers: context.optional(), client: context }) });

export function saveExternalNats(data: DataDirectory, { servers, client }: ExternalNats): void {
  const toContext = (address: NatsAddress) => ({ nats: address.url, ...toLogin(address) });
  const contexts = { servers: servers && toContext(servers), client: toContext(client) };
  data.write(EXTERNAL_NATS_FILE, { current: 'client', contexts });
}

/** Returns undefined unless the logins were saved for `url`. Throws WRONG_DATA_DIRECTORY. */
export function readExternalNats(
  data: DataDirectory,
  url: string | undefined,
): ExternalNats | undefined {
  if (url === undefined) return undefined;
  const saved = readSavedNats(data);
  return saved?.client.url === url ? saved : undefined;
}

/** Returns the logins of the last start with an external server. Throws WRONG_DATA_DIRECTORY. */
export function readSavedNats(data: DataDirectory): ExternalNats | undefined {
  const remedy = 'delete it, and give "mesozoo up" the login again';
  const { servers, client } = data.readValid(EXTERNAL_NATS_FILE, schema, remedy)?.contexts ?? {};
  const read = ({ nats, ...login }: z.output<typeof context>) =>
    readAddress(nats, EXTERNAL_NATS_FILE, login);
  return client && { servers: servers && read(servers), client: read(client) };
}

/** Returns the address with the login of all servers, or else with `master`, that role's own. */
export function chooseMasterAddress({ servers, client }: ExternalNats, master: Login): NatsAddress {
  return servers ?? { ...client, credentials: { kind: 'user', ...master } };
}

/** Returns the address and login with which a command reaches the cluster that runs at `url`. */
export function readClientAddress(data: DataDirectory, url: string): NatsAddress {
  return readExternalNats(data, url)?.client ?? readAddress(url, 'processes.json');
}
