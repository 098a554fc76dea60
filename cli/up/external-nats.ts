/**
 * `mesozoo up --nats` and `--context`: tests the login, and saves it in the data directory. The
 * settings and a detached supervisor then get only the address, which has no secret.
 */

import { existsSync, readFileSync, rmSync } from 'node:fs';
import { ignoreCodes, MesozooError } from '#protocol/core/errors.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import {
  formatIdentity,
  LOGIN_VARIABLES,
  mergeTls,
  type NatsAddress,
} from '#runtime/nats/login/address.ts';
import { makeTraversable } from '#runtime/storage/traversable.ts';
import { applySecretOverrides, type DataDirectory } from '#supervisor/config/data-directory.ts';
import {
  type ExternalNats,
  readExternalNats,
  saveExternalNats,
} from '#supervisor/config/external-nats.ts';
import { EXTERNAL_NATS_FILE } from '#supervisor/core/paths.ts';
import { isAlive } from '#supervisor/core/process-identity.ts';
import type { Reporter } from '#supervisor/core/reporter.ts';
import {
  EXTERNAL_NATS_GUIDE,
  inspectNats,
  type NatsReport,
} from '#supervisor/nats/external-check.ts';
import { assertNoOtherCluster } from '#supervisor/nats/other-clusters.ts';
import { type AddressOptions, resolveAddress } from '../core/config/address.ts';

const ROLE_VARIABLES = ['MESOZOO_COORD_SECRET', 'MESOZOO_MASTER_SECRET', 'MESOZOO_AGENT_SECRET'];
const hasRoleVariables = () => ROLE_VARIABLES.some((name) => process.env[name]);

export interface WrittenAddress extends NatsAddress {
  /** A context has the whole login, so nothing is added from the saved one. */
  readonly isComplete: boolean;
}

/** Throws BAD_ARGUMENT if `--cluster` or the environment names a cluster that no supervisor runs. */
export function assertDefaultClusterName(option: string | undefined): void {
  const names = { '--cluster': option, MESOZOO_CLUSTER: process.env.MESOZOO_CLUSTER };
  for (const [source, name] of Object.entries(names))
    if (name && name !== DEFAULT_CLUSTER)
      throw new MesozooError(
        'BAD_ARGUMENT',
        `${source} is ${JSON.stringify(name)}, but "up" and "join" run only a cluster named "${DEFAULT_CLUSTER}": remove that setting. A second cluster needs its own --data and --port-offset, and with --nats its own NATS account`,
      );
}

/** Returns undefined if the options name no server. Rejects with BAD_ARGUMENT. */
export async function resolveExternalAddress(
  options: AddressOptions,
): Promise<WrittenAddress | undefined> {
  if (options.nats === undefined && options.context === undefined) return undefined;
  // Beside the roles' passwords, these variables are the login of the shell's commands.
  const hidden = hasRoleVariables() && { MESOZOO_CREDS: '', MESOZOO_NKEY: '' };
  const { address } = await resolveAddress(options, { ...process.env, ...hidden });
  if (options.context !== undefined && address.cluster !== DEFAULT_CLUSTER)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `the context ${options.context} is for the cluster "${address.cluster}", but "mesozoo up" starts "${DEFAULT_CLUSTER}": use another context`,
    );
  return { ...address, isComplete: options.context !== undefined };
}

/**
 * Saves the login for `address`, which is a string if it comes from the settings, or deletes the
 * login if there is none. The previous one returns when this process exits, unless it has started
 * another supervisor or called the result. Rejects as `prepareExternalNats` does.
 */
export async function prepareNatsLogin(
  data: DataDirectory,
  address: WrittenAddress | string | undefined,
  reporter: Reporter,
): Promise<() => void> {
  const path = data.resolve(EXTERNAL_NATS_FILE);
  const previous = existsSync(path) ? readFileSync(path, 'utf8') : undefined;
  const knownPids = [process.pid, data.readProcesses().supervisor?.pid];
  const written = typeof address === 'string' ? await completeAddress(data, address) : address;
  if (written === undefined) rmSync(path, { force: true });
  else await prepareExternalNats(data, written, reporter);
  const restore = () => {
    const { supervisor } = data.readProcesses();
    if (supervisor && !knownPids.includes(supervisor.pid) && isAlive(supervisor)) return;
    if (previous === undefined) rmSync(path, { force: true });
    else data.writeText(EXTERNAL_NATS_FILE, previous);
  };
  process.once('exit', restore);
  return () => process.off('exit', restore);
}

/** Without an option, the shell's variables do not replace a saved login. */
async function completeAddress(data: DataDirectory, url: string) {
  if (readExternalNats(data, url) !== undefined) return { url, isComplete: false };
  return { ...(await resolveExternalAddress({ nats: url }))!, url };
}

/**
 * Removes the login from the environment once it is saved. Rejects with UNAVAILABLE, AUTH_FAILED,
 * NOT_ALLOWED or WRONG_DATA_DIRECTORY, and then keeps the login that was saved before.
 */
async function prepareExternalNats(
  data: DataDirectory,
  written: WrittenAddress,
  reporter: Reporter,
): Promise<void> {
  const { url } = written;
  const saved = written.isComplete ? undefined : readExternalNats(data, url);
  const savedCredentials = hasRoleVariables() ? undefined : saved?.servers?.credentials;
  const { servers, client, report } = await chooseLogins(data, {
    url,
    credentials: written.credentials ?? savedCredentials,
    tls: mergeTls(saved?.client.tls, written.tls),
  });
  if (servers !== undefined && report.deniedToServers.length > 0)
    throw new MesozooError(
      'NOT_ALLOWED',
      `${url} does not allow ${formatIdentity(servers)} to ${report.deniedToServers[0]}, as the servers must: grant the permissions in ${EXTERNAL_NATS_GUIDE}`,
    );
  await assertNoOtherCluster(data, { servers, client });
  saveSecrets(data);
  // TLS is optional if only the shell's variables name a CA. The check has shown whether this
  // server uses TLS, and we save that answer.
  const { isOptional: _, ...settings } = client.tls ?? {};
  const tls = client.tls && report.isEncrypted ? settings : undefined;
  saveExternalNats(data, { servers: servers && { ...servers, tls }, client: { ...client, tls } });
  for (const name of [...LOGIN_VARIABLES, ...(servers ? ROLE_VARIABLES : [])])
    delete process.env[name];
  for (const warning of [report.warning, report.streamWarning])
    if (warning !== undefined) reporter.line(`warning: ${warning}`);
}

/**
 * The report's warning concerns the clients' login. `servers` is undefined if the servers have no
 * common login, and each uses the password of its role.
 */
async function chooseLogins(
  data: DataDirectory,
  address: NatsAddress,
): Promise<ExternalNats & { report: NatsReport }> {
  const useForAll = async () => {
    const report = await inspectNats(address, DEFAULT_CLUSTER);
    return { servers: address, client: address, report };
  };
  if (address.credentials !== undefined) return useForAll();
  const secrets = applySecretOverrides(data.peekSecrets());
  const asRole = (user: 'master' | 'client'): NatsAddress => ({
    ...address,
    credentials: { kind: 'user', user, password: secrets[user] },
  });
  const masterReport = await inspectIfAccepted(asRole('master'));
  // A server that maps certificates to users rejects any password.
  if (masterReport === undefined && address.tls?.cert && !hasRoleVariables()) return useForAll();
  if (masterReport === undefined) {
    // The operator may want to configure the server with them.
    saveSecrets(data);
    throw new MesozooError(
      'AUTH_FAILED',
      `the NATS server at ${address.url} rejected the cluster's credentials: give a login in the address, in MESOZOO_CREDS or with --context NAME, ` +
        `or set the passwords of the roles (${ROLE_VARIABLES.join(', ')}, or those in ${data.secretsPath}); see ${EXTERNAL_NATS_GUIDE}`,
    );
  }
  const anonymous = await inspectIfAccepted(address);
  const client = await inspectIfAccepted(asRole('client'));
  const warning = anonymous?.warning ?? client?.warning;
  // A server without logins accepts any password, but commands need none there.
  const isOpen = anonymous?.warning !== undefined && client?.warning !== undefined;
  return {
    servers: undefined,
    client: client === undefined || isOpen ? address : asRole('client'),
    report: { ...masterReport, warning },
  };
}

function saveSecrets(data: DataDirectory): void {
  makeTraversable(data.path);
  data.loadSecrets();
}

function inspectIfAccepted(address: NatsAddress): Promise<NatsReport | undefined> {
  return inspectNats(address, DEFAULT_CLUSTER).catch(ignoreCodes('AUTH_FAILED'));
}
