/**
 * Direct connections between a job's nodes, over TLS with a pre-shared key that only the job has.
 * Used when the script runs on an agent-only host, where srun has no login and so cannot forward
 * through the cluster, and by MPI gangs.
 */
import type { Server, Socket } from 'node:net';
import { type ConnectionOptions, connect, createServer } from 'node:tls';
import { type CurrentJob, deriveToken } from './current-job.ts';

const HANDSHAKE_MS = 10_000;
/**
 * TLS 1.3 supports these pre-shared keys only with SHA-256. Each connection still gets a fresh
 * session key.
 */
const SETTINGS = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256' } as const;

const deriveKey = (job: CurrentJob) => Buffer.from(deriveToken(job, 'network'), 'hex');

export function createDirectServer(job: CurrentJob, serve: (socket: Socket) => void): Server {
  const options = { ...SETTINGS, noDelay: true, handshakeTimeout: HANDSHAKE_MS };
  return createServer({ ...options, pskCallback: () => deriveKey(job) }, serve).on(
    'tlsClientError',
    (_, socket) => socket.destroy(),
  );
}

/** No certificate is trusted, so only a peer with the pre-shared key completes the handshake. */
export function connectDirectly(
  job: CurrentJob,
  peer: Pick<ConnectionOptions, 'host' | 'port' | 'socket'>,
): Socket {
  return connect({
    ...SETTINGS,
    ...peer,
    ca: [],
    pskCallback: () => ({ psk: deriveKey(job), identity: 'srun' }),
    checkServerIdentity: () => undefined,
  }).setNoDelay();
}
