/**
 * Refuses a starting host whose original is running (docs/design/hosts.md#copies). Each running
 * host has a long poll at each join server. The arbiter ends that poll, and sees whether the host
 * polls again.
 *
 * The starting host may be a copy of the original's disk. The two differ in their incarnation,
 * which names the boot, the network namespace and the path of the data directory.
 */
import { EventEmitter, once } from 'node:events';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import { createDuplicateError, formatLocation } from '#protocol/cluster/duplicates.ts';
import { pack } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import type { DataDirectory } from '../../config/data-directory.ts';
import { waitUntil } from '../../core/wait.ts';
import { readEnrollment } from '../model/enrollment.ts';
import type { Host } from '../model/registry.ts';
import { type Claimant, LONG_POLL_MS } from './api.ts';
import { describeClaimant } from './identity-claim.ts';

/** Longer than a host pauses between two polls while another server is down. */
const ANSWER_TIMEOUT_MS = 5_000;
const POLL_MS = 50;
/** A refusal is reported again, because no master may lead now, or the leader may fail. */
const REPORT_DELAYS_MS = [0, 15_000, 30_000, 45_000];

type Sighting = Claimant & { readonly ip: string };

export class ClaimArbiter {
  private readonly data: DataDirectory;
  private readonly connection: Connection;
  /** The last poll of each host, by public key. */
  private readonly sightings = new BoundedMap<string, Sighting & { readonly atMs: number }>(
    2 * limits.hosts,
  );
  private readonly challenges = new EventEmitter().setMaxListeners(0);

  constructor(data: DataDirectory, connection: Connection) {
    this.data = data;
    this.connection = connection;
  }

  record(publicKey: string, sighting: Sighting): void {
    this.sightings.delete(publicKey);
    this.sightings.set(publicKey, { ...sighting, atMs: performance.now() });
  }

  /** Resolves when the host's long poll must end, or `signal` aborts. */
  async whenChallenged(publicKey: string, signal: AbortSignal): Promise<void> {
    await once(this.challenges, publicKey, { signal }).catch(() => undefined);
  }

  /** Rejects with DUPLICATE_IDENTITY, and then tells the leading master. */
  async claim(host: Host, newcomer: Sighting): Promise<void> {
    const isLocal = host.id === readEnrollment(this.data)?.id;
    const holder = isLocal
      ? { ...describeClaimant(this.data), ip: host.address }
      : await this.findHolder(host.publicKey, newcomer);
    if (holder.incarnation === newcomer.incarnation) return;
    const report = {
      name: `host ${host.name}`,
      holder: formatLocation(holder),
      refused: formatLocation(newcomer),
    };
    const { ports, subjects } = this.connection;
    for (const delayMs of REPORT_DELAYS_MS)
      setTimeout(
        () => ports.transport.publish(subjects.duplicates(), pack(report)),
        delayMs,
      ).unref();
    throw createDuplicateError(report);
  }

  private async findHolder(publicKey: string, newcomer: Sighting): Promise<Sighting> {
    const last = this.sightings.get(publicKey);
    const sinceMs = performance.now();
    const isRecent = last !== undefined && sinceMs - last.atMs < LONG_POLL_MS + ANSWER_TIMEOUT_MS;
    // Another incarnation has polled recently. It may be a running original, or this same host
    // before its reboot. We end its poll: only one that still runs sends another.
    if (isRecent && last.incarnation !== newcomer.incarnation) {
      this.challenges.emit(publicKey);
      const hasPolled = () => this.sightings.get(publicKey) !== last;
      if (await waitUntil(hasPolled, { timeoutMs: ANSWER_TIMEOUT_MS, pollMs: POLL_MS }))
        return this.sightings.get(publicKey)!;
    }
    // Only a poll shows that a host runs: two that start together must not refuse each other.
    return newcomer;
  }
}
