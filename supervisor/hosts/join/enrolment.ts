/**
 * What a machine knows of itself as one of several: `machine.json` and `tls/` in its data directory. The first machine
 * has them from its first invitation on.
 */
import { createPrivateKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { chmodSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { z } from 'zod';
import { machineName } from '../../../protocol/cluster/machine-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { ownAccount } from '../../../runtime/auth/own-account.ts';
import type { DataDirectory } from '../../config/data-directory.ts';
import { natsUrlOf } from '../ports.ts';
import { serverSchema } from '../registry/roster.ts';

const FILE = 'machine.json';
const KEY = 'tls/key.pem';
const CERTIFICATE = 'tls/certificate.pem';
const AUTHORITY = 'tls/authority.pem';

const enrolmentFile = serverSchema.extend({
  name: machineName,
  /** What doors show, as a token has it. */
  clusterKey: z.string(),
  /** As they were last heard of, with the version of the roster that said so. */
  servers: z.array(serverSchema),
  version: z.int(),
  /** Absent on the first machine. */
  joined: z
    .object({
      invitation: z.string(),
      clusterId: z.string(),
      /** What it has come with. */
      coords: z.array(z.int()),
      masters: z.int(),
      /** That the tasks of `local` run as. */
      account: z.string().optional(),
      /** Of `mesozoo up`, as they were given to `join`: every later start has them. */
      options: z.record(z.string(), z.unknown()),
      /** The configuration file of the command line that has a context for this cluster. */
      configFile: z.string().optional(),
    })
    .optional(),
  /** Of a machine that runs only an agent: all that it has instead of the cluster's secrets. */
  machineSecret: z.string().optional(),
  hasLeft: z.boolean().optional(),
});
export type Enrolment = z.infer<typeof enrolmentFile>;

/** Undefined for a machine that is alone. Throws WRONG_DATA_DIRECTORY. */
export function readEnrolment(data: DataDirectory): Enrolment | undefined {
  const content = data.read(FILE);
  if (content === undefined) return undefined;
  const read = enrolmentFile.safeParse(content);
  if (read.success) return read.data;
  throw new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `${data.of(FILE)} is not what mesozoo wrote (${read.error.issues[0]?.path.join('.')})`,
  );
}

export function writeEnrolment(data: DataDirectory, enrolment: Enrolment): void {
  data.write(FILE, enrolment);
}

/** That the tasks of `local` run as: the first machine's, whichever master leads and whoever has started that one. */
export function localAccountOf(enrolment: Enrolment | undefined): string {
  return enrolment?.joined?.account ?? (process.env.MESOZOO_ACCOUNT || ownAccount());
}

export function tlsPathsOf(data: DataDirectory) {
  return { key: data.of(KEY), cert: data.of(CERTIFICATE), ca: data.of(AUTHORITY) };
}

/** Made at the first call. */
export function ownKey(data: DataDirectory): KeyObject {
  if (!existsSync(data.of(KEY))) {
    // Every account may read the authority's certificate, and none the key.
    mkdirSync(data.of('tls'), { recursive: true, mode: 0o755 });
    const { privateKey } = generateKeyPairSync('ed25519');
    data.writeText(KEY, privateKey.export({ type: 'pkcs8', format: 'pem' }) as string);
  }
  return createPrivateKey(readFileSync(data.of(KEY)));
}

/** PEM: the machine's, and the authority's. */
export function writeCertificates(data: DataDirectory, own: string, authority: string): void {
  data.writeText(CERTIFICATE, own);
  data.writeText(AUTHORITY, authority);
  chmodSync(data.of(AUTHORITY), 0o644);
}

/** For the agent of a machine that runs nothing else; undefined on any other. */
export function loneAgentVariables(data: DataDirectory): Record<string, string> | undefined {
  const enrolment = readEnrolment(data);
  if (enrolment?.machineSecret === undefined) return undefined;
  const { key, ca } = tlsPathsOf(data);
  return {
    MESOZOO_MACHINE: enrolment.id,
    MESOZOO_MACHINE_SECRET: enrolment.machineSecret,
    MESOZOO_NATS: natsUrlOf(enrolment.servers),
    MESOZOO_NATS_KEY: key,
    MESOZOO_NATS_CA: ca,
    MESOZOO_HTTP_ANONYMOUS: 'none',
  };
}

/** A name that the cluster takes, as near to that of the host as can be. */
export function nameFromHost(host: string): string {
  const name = (host.split('.')[0] as string)
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, '-')
    .replace(/^-/, '')
    .slice(0, 24);
  return machineName.safeParse(name).success ? name : `machine${name && `-${name}`}`;
}
