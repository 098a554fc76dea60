/** The variables with which a command on another machine logs in, for `whoami --env` and `user login`. */

import type { Login } from '#protocol/auth/logins.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { addCredentials } from '#runtime/nats/login/servers.ts';
import { encodeCaData } from '#runtime/net/tls/ca-data.ts';
import type { Context } from '../../core/context.ts';

/** The comma-separated URLs of NATS servers, and the CA certificates (PEM) that verify them. */
export interface ExternalAddress {
  readonly url: string;
  readonly authority?: string | undefined;
}

/** Returns the address and CA certificate for other hosts, or undefined if none has joined. */
export async function readExternalAddress({ call }: Connection) {
  try {
    const options = { retryTimeoutMs: 2_000 };
    return (await call('host.list', {}, options)).outside;
  } catch (error) {
    // No supervisor serves this request when the cluster runs in containers or on an external NATS
    // server.
    if (error instanceof MesozooError && error.definite) return undefined;
    throw error;
  }
}

/** Prints a shell command that exports the variables, or with `--json` an object. */
export function printLoginVariables(
  context: Context,
  { url, authority }: ExternalAddress,
  login: Login,
): void {
  const { cluster } = context.connection;
  const variables = {
    MESOZOO_NATS: addCredentials(url, { kind: 'user', ...login }),
    ...(authority && { MESOZOO_CA: encodeCaData(authority) }),
    ...(cluster !== DEFAULT_CLUSTER && { MESOZOO_CLUSTER: cluster }),
  };
  const lines = Object.entries(variables).map(
    ([name, value]) => `export ${name}='${value.replaceAll("'", '%27')}'\n`,
  );
  if (context.json) context.printJson(variables);
  else context.print(lines.join(''));
}
