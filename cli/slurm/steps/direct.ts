/**
 * The way between the nodes of a job whose script runs on a machine with only an agent. There srun has no login, and
 * cannot go through the cluster: it goes over the network, by TLS with a key that only the job has.
 */
import type { Server, Socket } from 'node:net';
import { connect, createServer } from 'node:tls';
import { type OwnJob, tokenOf } from './own-job.ts';

const HANDSHAKE_MS = 10_000;
/** TLS 1.3 takes shared keys with the hash SHA-256 alone, and still makes a new key for each connection. */
const SETTINGS = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256' } as const;

const keyOf = (job: OwnJob) => Buffer.from(tokenOf(job, 'network'), 'hex');

export function directServer(job: OwnJob, serve: (socket: Socket) => void): Server {
  const options = { ...SETTINGS, noDelay: true, handshakeTimeout: HANDSHAKE_MS };
  return createServer({ ...options, pskCallback: () => keyOf(job) }, serve).on(
    'tlsClientError',
    (_, socket) => socket.destroy(),
  );
}

/** No certificate is trusted: only who has the key gets through the handshake. */
export function connectDirectly(job: OwnJob, node: number, port: number): Socket {
  return connect({
    ...SETTINGS,
    host: job.hostnames[node]!,
    port,
    ca: [],
    pskCallback: () => ({ psk: keyOf(job), identity: 'srun' }),
    checkServerIdentity: () => undefined,
  }).setNoDelay();
}
