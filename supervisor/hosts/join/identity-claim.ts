/**
 * Before a host starts or writes anything, it asks the join servers whether it is running elsewhere
 * (decision 137). One of them may be its own original. A server that is silent has no say.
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

/** Longer than a server waits for the original. */
const CLAIM_TIMEOUT_MS = 8_000;
/** A server at another address leaves an original that is also booting this time to answer. */
const START_DELAY_MS = 10_000;
/** It keeps asking for this time. An original that returns even later has been replaced. */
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
    // A server that was removed while this host was off must not keep it from starting.
    const status = await new StatusWatcher({
      client,
      signal: AbortSignal.timeout(CLAIM_TIMEOUT_MS),
      enrollment: () => enrollment,
      reportError: (text) => reporter.error(text),
    }).fetch();
    if (status === undefined || status.servers.some(({ id }) => id === server.id)) throw error;
  }
}
