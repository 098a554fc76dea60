/**
 * The supervisor's session with the quorum, through which it watches the users and the host
 * registry.
 */

import type { CoordClient } from '#actors/client/contract.ts';
import { SessionClient } from '#actors/client/session/session-client.ts';
import type { Ports, Transport } from '#actors/ports/actor.ts';
import { type SecretSource, toSystemDigest } from '#protocol/auth/keyring.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';

export interface TreeSession {
  readonly ports: Ports;
  /** Opens a new session after an expiry and restores its watches. */
  readonly client: CoordClient;
}

/** The session owns no ephemeral znodes that others wait for, so a long timeout is harmless. */
const TIMEOUT_MS = 30_000;
const TIMING = { tickMs: 500, pingIntervalMs: 3_000 };

export function createPorts(transport: Transport): Ports {
  const log = createLogger({ level: 'silent', fields: {} });
  return { clock: systemClock, random: systemRandom, transport, log };
}

export function openTreeSession(transport: Transport, systemSecret: SecretSource): TreeSession {
  const ports = createPorts(transport);
  const client = new SessionClient(ports, {
    cluster: DEFAULT_CLUSTER,
    digest: toSystemDigest(systemSecret),
    timeoutMs: TIMEOUT_MS,
    timing: TIMING,
    reopen: true,
  });
  client.open();
  return { ports, client };
}
