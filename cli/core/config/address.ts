/**
 * Resolves which cluster a command connects to, and with which credentials. Precedence:
 * command-line option, environment, configuration file, the cluster running in this directory,
 * default. A password or token comes from the same source as the address, so it is never sent to
 * a server that it was not configured for.
 */

import { accessSync, constants, existsSync } from 'node:fs';
import { MesozooError } from '#protocol/core/errors.ts';
import type { ClusterAddress } from '#runtime/nats/client-connection.ts';
import {
  CLUSTER_NAME,
  CLUSTER_NAME_EXPECTED,
  DEFAULT_CLUSTER,
} from '#runtime/nats/cluster-name.ts';
import {
  mergeTls,
  type NatsAddress,
  type NatsLogin,
  readAddress,
  resolveLoginFile,
} from '#runtime/nats/login/address.ts';
import {
  hasSecrets,
  isAccessibleToOthers,
  readConfigFile,
  requireContext,
  resolveConfigPath,
  resolveConfiguredPath,
} from './config-file.ts';
import type { Config, ContextEntry } from './config-schema.ts';
import { findDefaultContext, findLocalAddress } from './local-cluster.ts';

/** The connection options of the command line. Only a program passes a login here. */
export interface AddressOptions extends NatsLogin {
  readonly nats?: string | undefined;
  readonly cluster?: string | undefined;
  readonly context?: string | undefined;
  readonly config?: string | undefined;
}

export interface ResolvedAddress {
  readonly address: ClusterAddress;
  /**
   * Where the address and credentials came from, for display: `--nats`, `MESOZOO_NATS`, `context
   * prod of …`.
   */
  readonly source: string;
  /** The name of the configuration file's context, if one is in use. */
  readonly context?: string;
  /** For example, a file with secrets that other users can read. */
  readonly warnings: readonly string[];
}

type Environment = Readonly<Record<string, string | undefined>>;
export const DEFAULT_URL = 'nats://127.0.0.1:4222';
const LOCAL_SOURCE = 'the cluster in the default data directory';

/** Whether no option, variable or context has named a cluster. */
export function isImplicitSource(source: string): boolean {
  return source === 'default' || source === LOCAL_SOURCE;
}

/** Rejects with BAD_ARGUMENT, naming the invalid option, variable or configuration key. */
export async function resolveAddress(
  options: AddressOptions,
  env: Environment,
  directory = '.',
): Promise<ResolvedAddress> {
  if (options.nats !== undefined && options.context !== undefined)
    throw new MesozooError('BAD_ARGUMENT', 'use either --nats or --context, not both');
  const variable = (name: string) => env[name] || undefined;
  const cluster = (context?: ContextEntry) =>
    resolveClusterName([
      ['--cluster', options.cluster],
      // A context selected with --context takes precedence over the environment.
      ['', options.context === undefined ? undefined : context?.cluster],
      ['MESOZOO_CLUSTER', variable('MESOZOO_CLUSTER')],
      ['', context?.cluster],
    ]);
  const url =
    options.nats ?? (options.context === undefined ? variable('MESOZOO_NATS') : undefined);
  if (url !== undefined) {
    const source = options.nats === undefined ? 'MESOZOO_NATS' : '--nats';
    const address = readAddress(url, source, options, env);
    return { address: { ...address, cluster: cluster() }, source, warnings: [] };
  }
  const chosen = await chooseContext(options, env);
  if (chosen === undefined) {
    const local = await findLocalAddress(directory);
    const source = local === undefined ? 'default' : LOCAL_SOURCE;
    const written = readAddress(local?.url ?? DEFAULT_URL, source, options, env);
    const address = local === undefined ? written : override(local, written);
    return { address: { ...address, cluster: cluster() }, source, warnings: [] };
  }
  const { name, entry, path, config } = chosen;
  const saved = resolveConnection(name, entry, path);
  const connection = override(saved, readAddress(saved.url, name, options));
  const { credentials, tls } = connection;
  const secretFiles = [credentials && 'file' in credentials && credentials.file, tls?.key].filter(
    (file): file is string => typeof file === 'string' && existsSync(file),
  );
  return {
    address: { ...connection, cluster: cluster(entry) },
    source: `context ${name} of ${path}`,
    context: name,
    warnings: [...(hasSecrets(config) ? [path] : []), ...secretFiles]
      .filter(isAccessibleToOthers)
      .map(
        (file) => `${file} contains secrets and is readable by other users; run: chmod 600 ${file}`,
      ),
  };
}

interface ChosenContext {
  readonly name: string;
  readonly entry: ContextEntry;
  readonly path: string;
  readonly config: Config;
}

async function chooseContext(
  options: AddressOptions,
  env: Environment,
): Promise<ChosenContext | undefined> {
  const requested = options.context ?? (env.MESOZOO_CONTEXT || undefined);
  const location = resolveConfigPath(options.config, env);
  const config = location === undefined ? undefined : await readConfigFile(location.path);
  if (location === undefined || config === undefined) {
    if (requested === undefined && location?.isExplicit !== true) return undefined;
    const file =
      location === undefined
        ? 'HOME is not set, so there is no default configuration file; use --config FILE'
        : location.path;
    throw new MesozooError(
      'BAD_ARGUMENT',
      location === undefined
        ? file
        : `there is no configuration file ${file}; create it with: mesozoo context add`,
    );
  }
  const name = requested ?? findDefaultContext(config);
  // The file has no current context that applies on this host, and none from this host's join.
  if (name === undefined) return undefined;
  return { name, entry: requireContext(config, name, location.path), path: location.path, config };
}

function override(saved: NatsAddress, written: NatsAddress): NatsAddress {
  const tls = mergeTls(saved.tls, written.tls);
  return { ...saved, ...written, ...(tls && { tls }) };
}

/** Returns the address and login of a context, whose paths are relative to its file. */
function resolveConnection(name: string, entry: ContextEntry, path: string): NatsAddress {
  const label = (key: string) => `${path}: "contexts.${name}.${key}"`;
  const locate = (key: string, file: string | undefined) =>
    file &&
    requireReadable(label(key), resolveLoginFile(resolveConfiguredPath(file, path), label(key)));
  const { nats, creds, nkey, tls } = entry;
  return readAddress([nats].flat().join(','), label('nats'), {
    ...entry,
    creds: locate('creds', creds),
    nkey: locate('nkey', nkey),
    tls: tls && {
      ...tls,
      ca: locate('tls.ca', tls.ca),
      cert: locate('tls.cert', tls.cert),
      key: locate('tls.key', tls.key),
    },
  });
}

function requireReadable(label: string, file: string): string {
  try {
    accessSync(file, constants.R_OK);
  } catch (cause) {
    throw new MesozooError('BAD_ARGUMENT', `${label}: ${file} cannot be read`, { cause });
  }
  return file;
}

/** Validates and returns the first name that is defined. */
function resolveClusterName(
  options: readonly (readonly [label: string, name: string | undefined])[],
) {
  const [label, name = DEFAULT_CLUSTER] = options.find(([, each]) => each !== undefined) ?? [];
  if (CLUSTER_NAME.test(name)) return name;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `${label}: ${CLUSTER_NAME_EXPECTED} (given: ${JSON.stringify(name)})`,
  );
}
