/**
 * What every account of an agent-only host may know about its cluster. The supervisor writes it
 * beside the CA certificate, and adds it to each login
 * (docs/design/access.md#hosts-that-vouch-for-accounts).
 */
import { readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { acceptsConnections } from '../basics/accepts-connections.ts';
import { tryReadText } from '../basics/try-read.ts';

export interface Membership {
  /** For messages: `this host, gpu-1, belongs to the cluster of head (10.0.0.1)`. */
  readonly description: string;
  /** Names the login socket. No server of the cluster listens on this port. */
  readonly natsPort: number;
  readonly agentUrl: string;
  /** The cluster's NATS servers. */
  readonly url: string;
  /** The path and the content of the CA certificates. */
  readonly ca: string;
  readonly caPem: string;
}

export const MEMBERSHIP_FILE = 'tls/membership.json';
/** Gives tasks the file's path, wherever the data directory is. */
export const MEMBERSHIP_VARIABLE = 'MESOZOO_MEMBERSHIP_FILE';
const SYSTEM_FILE = join('/var/lib/mesozoo', MEMBERSHIP_FILE);
const DEFAULT_PORT = 4222;

/** Ignores a file of another ordinary account, which could redirect commands with it. */
export function readMembership(path: string): Membership | undefined {
  try {
    const isOwn = [0, process.getuid?.()].includes(statSync(path).uid);
    return isOwn ? parseMembership(JSON.parse(readFileSync(path, 'utf8'))) : undefined;
  } catch {
    return undefined;
  }
}

/** Uses no schema, which would slow every command. */
export function parseMembership(value: unknown): Membership | undefined {
  const { description, agentUrl, url, ca, caPem, natsPort } = (value ?? {}) as Membership;
  const hasTexts = [description, agentUrl, url, ca, caPem].every(
    (each) => typeof each === 'string',
  );
  return hasTexts && Number.isInteger(natsPort) ? (value as Membership) : undefined;
}

/** Returns the membership if a client of this port on loopback means the host's cluster. */
export async function findMembershipByPort(port: number): Promise<Membership | undefined> {
  const found =
    readMembership(process.env[MEMBERSHIP_VARIABLE] ?? '') ?? readMembership(SYSTEM_FILE);
  if (found === undefined || found.natsPort === port) return found;
  // After `--port-offset`, the default port may be that of another cluster.
  return port === DEFAULT_PORT && !(await acceptsConnections(port)) ? found : undefined;
}

/** Returns the membership for the address in the context that `mesozoo join` has saved. */
export function findMembershipByCa(url: string, ca: string | undefined): Membership | undefined {
  const found = ca === undefined ? ca : readMembership(join(dirname(ca), '..', MEMBERSHIP_FILE));
  return found?.url === url ? found : undefined;
}

/** Prefers the file, which follows a rotation, but may be in a private directory. */
export function toAddress({ url, ca, caPem }: Membership) {
  return { url, tls: tryReadText(ca) === undefined ? { caPem } : { ca } };
}
