/**
 * A host's record of its membership in a multi-host cluster: `host.json` and `tls/` in its data
 * directory. The first host creates them when it issues its first invitation.
 */

import { createPrivateKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { z } from 'zod';
import { hostName } from '#protocol/cluster/host-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { getCurrentAccount } from '#runtime/auth/current-account.ts';
import { MEMBERSHIP_FILE, MEMBERSHIP_VARIABLE } from '#runtime/auth/membership.ts';
import { type DataDirectory, keyringSchema } from '../../config/data-directory.ts';
import { formatNatsUrls } from './ports.ts';
import { serverSchema } from './registry.ts';

const FILE = 'host.json';
const KEY = 'tls/key.pem';
export const HOST_CERTIFICATE = 'tls/certificate.pem';
/** The HTTPS certificate and key of an agent-only host, in one file so that they change together. */
export const HTTPS_IDENTITY = 'tls/https.pem';
const BUNDLES = {
  hosts: 'tls/authority.pem',
  https: 'tls/https-ca.pem',
  agents: 'tls/agents-ca.pem',
} as const;

/** The CAs, in PEM, that verify NATS servers, the HTTP ports of masters and coords, and those of agents. */
export type TrustBundles = Readonly<Record<keyof typeof BUNDLES, string>>;

const enrollmentFile = serverSchema.extend({
  name: hostName,
  /** The interface on which `address` was detected. */
  networkInterface: z.string().optional(),
  /**
   * The last known trusted hosts; `version` is the version of the registry that listed them. The
   * list is empty on the first host until a second one has joined.
   */
  servers: z.array(
    serverSchema.extend({
      /** The registry's address, while `address` is from `mesozoo up --server`. */
      listedAddress: z.string().optional(),
    }),
  ),
  version: z.int(),
  /** Absent on the first host. */
  joined: z
    .object({
      invitation: z.string(),
      clusterId: z.string(),
      /** The coords that the invitation assigned to this host. */
      coords: z.array(z.int()),
      masters: z.int(),
      /** The account that the tasks of the user `local` run as. */
      account: z.string().optional(),
      /** The command line's configuration file that has a context for this cluster. */
      configFile: z.string().optional(),
    })
    .optional(),
  /** The only secret of an agent-only host, which does not receive the cluster's secrets. */
  hostSecret: z.string().optional(),
  /** The generations of `hostSecret`. */
  keyring: keyringSchema.optional(),
  hasLeft: z.boolean().optional(),
});
export type Enrollment = z.infer<typeof enrollmentFile>;

/**
 * Maintains the entry through which commands on an agent-only host find the cluster. The command
 * line implements it.
 */
export interface ClientContexts {
  add(data: DataDirectory, enrollment: Enrollment): Promise<void>;
  update(enrollment: Enrollment): Promise<void>;
  remove(enrollment: Enrollment): Promise<void>;
}

/** Returns undefined for a standalone host. Throws WRONG_DATA_DIRECTORY. */
export function readEnrollment(data: DataDirectory): Enrollment | undefined {
  const content = data.read(FILE);
  if (content === undefined) return undefined;
  const parsed = enrollmentFile.safeParse(content);
  if (parsed.success) return parsed.data;
  throw new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `${data.resolve(FILE)} is invalid (${parsed.error.issues[0]?.path.join('.')})`,
  );
}

/** For code that has no start plan, such as a command. The supervisor has its `Role`. */
export function isAgentOnly(enrollment: Enrollment | undefined): boolean {
  return enrollment?.hostSecret !== undefined;
}

export function writeEnrollment(data: DataDirectory, enrollment: Enrollment): void {
  data.write(FILE, enrollment);
}

/**
 * Returns the account that the tasks of the user `local` run as. It is always the first host's,
 * whichever master is the leader.
 */
export function getLocalAccount(enrollment: Enrollment | undefined): string {
  return enrollment?.joined?.account ?? (process.env.MESOZOO_ACCOUNT || getCurrentAccount());
}

export function getTlsPaths(data: DataDirectory) {
  return {
    key: data.resolve(KEY),
    cert: data.resolve(HOST_CERTIFICATE),
    ca: data.resolve(BUNDLES.hosts),
  };
}

/** Returns the host's private key, generating it on first use. */
export function loadOrCreateKey(data: DataDirectory): KeyObject {
  if (!existsSync(data.resolve(KEY))) {
    // Every account may read the CA certificate; only the owner may read the key.
    mkdirSync(data.resolve('tls'), { recursive: true, mode: 0o755 });
    const { privateKey } = generateKeyPairSync('ed25519');
    data.writeText(KEY, privateKey.export({ type: 'pkcs8', format: 'pem' }) as string);
  }
  const pem = readFileSync(data.resolve(KEY));
  try {
    return createPrivateKey(pem);
  } catch (cause) {
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `${data.resolve(KEY)} is not a private key: restore the file, or join again with a new data directory`,
      { cause },
    );
  }
}

/** Both certificates are in PEM. */
export function writeCertificates(
  data: DataDirectory,
  certificate: string,
  authority: string,
): void {
  data.writeText(HOST_CERTIFICATE, certificate);
  writeTrustBundles(data, { hosts: authority });
}

export function writeTrustBundles(data: DataDirectory, bundles: Partial<TrustBundles>): void {
  mkdirSync(data.resolve('tls'), { recursive: true, mode: 0o755 });
  for (const [kind, name] of Object.entries(BUNDLES)) {
    const pem = bundles[kind as keyof TrustBundles];
    if (pem === undefined) continue;
    data.writeText(name, pem);
    chmodSync(data.resolve(name), 0o644);
  }
}

/** Returns the agent's environment on an agent-only host, and undefined on any other host. */
export function readAgentOnlyEnv(data: DataDirectory): Record<string, string> | undefined {
  const enrollment = readEnrollment(data);
  if (enrollment?.hostSecret === undefined) return undefined;
  const { key, ca } = getTlsPaths(data);
  return {
    MESOZOO_JOINED_HOST: enrollment.id,
    MESOZOO_HOST_SECRET: enrollment.hostSecret,
    MESOZOO_KEYRING_FILE: data.resolve(FILE),
    MESOZOO_NATS: formatNatsUrls(enrollment.servers),
    [MEMBERSHIP_VARIABLE]: data.resolve(MEMBERSHIP_FILE),
    MESOZOO_NATS_KEY: key,
    MESOZOO_NATS_CA: ca,
    MESOZOO_HOST_HTTP_CERT: data.resolve(HTTPS_IDENTITY),
    MESOZOO_HTTP_ANONYMOUS: 'none',
  };
}

/** Derives a valid name for the cluster from the operating system's host name. */
export function deriveHostName(host: string): string {
  const name = (host.split('.')[0] as string)
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, '-')
    .replace(/^-/, '')
    .slice(0, 24);
  return hostName.safeParse(name).success ? name : `host${name && `-${name}`}`;
}
