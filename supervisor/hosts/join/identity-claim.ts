/**
 * A machine that was cloned from a host's disk has that host's id and keys, and looks just like the
 * host after a reboot. Only an answer from the original tells the two apart. So before a host
 * starts or writes anything, it asks the join servers, which run on the hosts with a coord or
 * master, whether it is running elsewhere (docs/design/hosts.md#copies). One of them may be its own
 * original. A server that is silent does not keep the host from starting.
 */
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { MesozooError } from '#protocol/core/errors.ts';
import { isLocalIp, resolveAddresses } from '#runtime/net/local-address.ts';
import { readIncarnation } from '#runtime/storage/directory-lock.ts';
import type { DataDirectory } from '../../config/data-directory.ts';
import type { Reporter } from '../../core/reporter.ts';
import { type Enrollment, getTlsPaths } from '../model/enrollment.ts';
import type { Server } from '../model/registry.ts';
import type { Claimant } from './api.ts';
import { JoinApiClient } from './client.ts';
import { StatusWatcher } from './status-watcher.ts';

/** Longer than a join server waits for the original's answer (claim-arbiter.ts). */
const CLAIM_TIMEOUT_MS = 8_000;
/**
 * We are enrolled as a server, at an address that this machine lacks. Either we have moved, or we
 * are a copied disk whose original is still booting. Give the original this long to answer before
 * we start, because a copy's NATS server would disturb the routes.
 */
const START_DELAY_MS = 10_000;
/**
 * After that start we keep asking at the old address for this long, and stop if the original
 * answers. An original that returns even later has been replaced by us.
 */
const BOOT_MS = 120_000;
const RETRY_DELAY_MS = 1_000;

interface QueryDeps {
  readonly data: DataDirectory;
  readonly enrollment: Enrollment;
  readonly reporter: Reporter;
}

export interface IdentityClaimDeps extends QueryDeps {
  readonly signal: AbortSignal;
  /** The original has answered, possibly after this host has started. */
  onRefused(error: Error): void;
}

export function describeClaimant(data: DataDirectory): Claimant {
  return { incarnation: readIncarnation(data.path), hostname: hostname() };
}

/** Rejects with DUPLICATE_IDENTITY. */
export async function claimIdentity(deps: IdentityClaimDeps): Promise<void> {
  const { data, enrollment, reporter } = deps;
  const { key, cert } = getTlsPaths(data);
  if (![key, cert].every(existsSync)) return;
  const client = new JoinApiClient(data, () => enrollment);
  await assertNoOriginal(deps, client);
  const own = enrollment.servers.find(({ id }) => id === enrollment.id);
  if (own === undefined || (await resolveAddresses(own.address)).some(isLocalIp)) return;
  reporter.progress(`checking that this host is not also running at ${own.address}`);
  const asking = keepAsking(deps, client, own);
  await Promise.race([asking, pause(START_DELAY_MS)]);
  asking.catch(deps.onRefused);
}

/** Asks each server once. Rejects with DUPLICATE_IDENTITY. */
export async function assertNoOriginal(deps: QueryDeps, client: JoinApiClient): Promise<void> {
  await Promise.all(deps.enrollment.servers.map((server) => ask(deps, client, server)));
}

async function keepAsking(deps: IdentityClaimDeps, client: JoinApiClient, own: Server) {
  const untilMs = performance.now() + BOOT_MS;
  while (!deps.signal.aborted && performance.now() < untilMs) {
    await ask(deps, client, own);
    await pause(RETRY_DELAY_MS, undefined, { ref: false });
  }
}

async function ask(deps: QueryDeps, client: JoinApiClient, server: Server): Promise<void> {
  const { data, enrollment, reporter } = deps;
  const signal = AbortSignal.timeout(CLAIM_TIMEOUT_MS);
  try {
    await client.call('claim', describeClaimant(data), { server, signal });
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    if (error.code !== 'DUPLICATE_IDENTITY') return;
    // The server that refuses us may have been removed from the cluster while this host was off,
    // and must then not keep it from starting. So we ask all servers who is still a member. The
    // refusal stands unless they say that this one is not.
    const status = await new StatusWatcher({
      client,
      signal: AbortSignal.timeout(CLAIM_TIMEOUT_MS),
      enrollment: () => enrollment,
      reportError: (text) => reporter.warn(text),
    }).fetch();
    if (status === undefined || status.servers.some(({ id }) => id === server.id)) throw error;
  }
}
