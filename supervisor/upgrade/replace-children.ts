/** Restarts the servers of this host one at a time, followers before leaders. Tasks keep running. */
import { existsSync, rmSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { MesozooError } from '#protocol/core/errors.ts';
import { tryReadText } from '#runtime/basics/try-read.ts';
import { getProgramArgs } from '#runtime/process/programs.ts';
import type { Child } from '../children/child.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { ClusterObserver, ObservedState } from '../cluster/observer.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import type { Reporter } from '../core/reporter.ts';
import { stopGraceMs } from '../core/stop-policy.ts';
import { waitUntil } from '../core/wait.ts';

const POLL_MS = 50;
export const serverKinds = ['coord', 'master', 'agent'] as const;

export interface ReplacementDeps {
  readonly data: DataDirectory;
  readonly reporter: Reporter;
  readonly cluster: Cluster;
  readonly host: { isLocalAgent(agentId: string): boolean };
  /** Undefined on an agent-only host. */
  readonly observer: ClusterObserver | undefined;
  readonly stopping: AbortSignal;
  readonly timeoutMs: number;
}

const getStartedFile = (data: DataDirectory, name: string) => data.resolve(`${name}.started`);

/** Call before each start of a server. Returns the arguments with which it announces readiness. */
export function prepareStartedFile(data: DataDirectory, name: string): string[] {
  rmSync(getStartedFile(data, name), { force: true });
  return ['--started-file', getStartedFile(data, name)];
}

/** Rejects with UPGRADE_FAILED as soon as a new process exits, or when the time is up. */
export async function replaceChildren(
  deps: ReplacementDeps,
  isOutdated: (child: Child) => boolean,
): Promise<void> {
  const { data, reporter, cluster, observer, stopping, timeoutMs } = deps;
  const untilMs = performance.now() + timeoutMs;
  const started = new Map<Child, Child['identity']>();
  const fail = ({ name }: Child, problem: string) =>
    new MesozooError('UPGRADE_FAILED', `${name} ${problem}: see ${data.logPath(name)}`);
  const isServing = async ({ name }: Child) =>
    !name.startsWith('coord') || observer!.areServing([Number(name.split('-')[1])]);
  for (const kind of serverKinds) {
    const state = await observer?.observe();
    // An adopted child is a process that the previous supervisor has started. Any other child was
    // down at the handover or has exited since. We start it from this release anyway, so it needs
    // no stop, but it too must become ready.
    const outdated = cluster.list(kind).filter((child) => !child.isAdopted || isOutdated(child));
    if (kind === 'agent') await awaitRegistrations(deps, outdated);
    // Children that are not serving go first, because stopping a healthy coord beside a failed one
    // could cost the quorum. Followers come next, and the leader last.
    const ranks = new Map<Child, number>();
    for (const child of outdated) {
      const isWell = child.isAdopted && (await isServing(child));
      ranks.set(child, isWell ? 1 + Number(isLeader(child, state)) : 0);
    }
    for (const child of outdated.sort((a, b) => ranks.get(a)! - ranks.get(b)!)) {
      if (child.isAdopted && !stopping.aborted) await child.stop(stopGraceMs[kind]);
      stopping.throwIfAborted();
      child.start();
      started.set(child, child.identity);
      while (!existsSync(getStartedFile(data, child.name)) || !(await isServing(child))) {
        await pause(POLL_MS, undefined, { signal: stopping });
        for (const [each, identity] of started)
          if (identity === undefined || each.identity !== identity) throw fail(each, 'has exited');
        // The time is for the whole host, so the children before this one may have used most of it.
        if (performance.now() > untilMs)
          throw fail(
            child,
            `is not ready, and this host's --timeout of ${timeoutMs / 1000} s is over`,
          );
      }
      reporter.success('restarted', child.name);
    }
  }
}

/**
 * The leading master may just have changed. An agent that stops before it has registered again
 * cannot announce its restart, and would lose its tasks unless it returned within 20 s. The wait is
 * bounded, because the agent may be the reason for a rollback.
 */
async function awaitRegistrations(
  { host, observer, stopping, timeoutMs }: ReplacementDeps,
  agents: readonly Child[],
): Promise<void> {
  if (observer === undefined) return;
  const expected = agents.filter(({ isAdopted }) => isAdopted).length;
  const areRegistered = async () =>
    (await observer.observe()).agents.filter(
      ({ agentId, state }) => state === 'active' && host.isLocalAgent(agentId),
    ).length >= expected;
  await waitUntil(areRegistered, { timeoutMs: timeoutMs / 4, pollMs: POLL_MS, signal: stopping });
}

export function isLeader(child: Child, state: ObservedState | undefined): boolean {
  return (
    child.name === `coord-${state?.leadingCoord?.member}` ||
    readArguments(child).some((argument) => argument === state?.leadingMaster?.id)
  );
}

export function runsOtherRelease(child: Child): boolean {
  const [launcher] = getProgramArgs('agent');
  return child.isAdopted && !readArguments(child).includes(launcher);
}

function readArguments({ identity }: Child): string[] {
  return tryReadText(`/proc/${identity?.pid}/cmdline`)?.split('\0') ?? [];
}
