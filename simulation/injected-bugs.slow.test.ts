/**
 * Validates the checkers by fault injection: each injected bug must be found by the expected
 * checker within the given number of seeds. Checkers without an injected bug are tested with
 * hand-made histories (checkers.test.ts).
 */
import { describe, expect, test } from 'vitest';
import type { InjectedBug } from '#actors/core/injected-bugs.ts';
import { campaign } from './campaign.ts';
import type { CheckerName } from './core/violations.ts';
import type { ProfileName } from './faults/profile.ts';
import { type RunResult, run } from './run.ts';

interface Row {
  readonly bug: InjectedBug;
  readonly profile: ProfileName;
  /** Maximum number of seeds. */
  readonly seeds: number;
  /**
   * One of those seeds, which found the bug when this row was written, and is tried first. A change
   * to the actors can make it miss. The test then searches all seeds, and prints the one to put here.
   */
  readonly knownSeed: number;
  readonly checker: CheckerName;
}

const rows: readonly Row[] = [
  {
    bug: 'promise-before-sync',
    profile: 'power',
    seeds: 40,
    knownSeed: 3,
    checker: 'one-value-per-slot',
  },
  {
    bug: 'majority-counted-wrong',
    profile: 'partitions',
    seeds: 40,
    knownSeed: 5,
    checker: 'one-value-per-slot',
  },
  {
    bug: 'ballots-not-compared',
    profile: 'duel',
    seeds: 250,
    knownSeed: 187,
    checker: 'actor-crash',
  },
  {
    bug: 'commit-index-under-another-ballot',
    profile: 'duel',
    seeds: 60,
    knownSeed: 6,
    checker: 'one-value-per-slot',
  },
  {
    bug: 'promise-leaves-out-accepted-slot',
    profile: 'disks',
    seeds: 40,
    knownSeed: 1,
    checker: 'one-value-per-slot',
  },
  {
    bug: 'sequence-gap-skipped',
    profile: 'duel',
    seeds: 60,
    knownSeed: 6,
    checker: 'session-order',
  },
  { bug: 'repeat-applied', profile: 'sessions', seeds: 20, knownSeed: 1, checker: 'session-order' },
  {
    bug: 'wiped-disk-votes',
    profile: 'wipes',
    seeds: 100,
    knownSeed: 14,
    checker: 'one-value-per-slot',
  },
  {
    bug: 'observer-votes',
    profile: 'observers',
    seeds: 150,
    knownSeed: 150,
    checker: 'one-value-per-slot',
  },
  {
    bug: 'stale-epoch-accepted',
    profile: 'late',
    seeds: 100,
    knownSeed: 33,
    checker: 'epoch-fencing',
  },
  {
    bug: 'update-forgotten-before-acknowledgement',
    profile: 'failover',
    seeds: 40,
    knownSeed: 4,
    checker: 'one-final-state',
  },
  {
    bug: 'resource-freed-twice',
    profile: 'cluster',
    seeds: 10,
    knownSeed: 3,
    checker: 'no-overcommit',
  },
  {
    bug: 'launch-forgotten-before-acknowledgement',
    profile: 'frameworks',
    seeds: 10,
    knownSeed: 1,
    checker: 'launch-retained',
  },
  {
    bug: 'status-skipped',
    profile: 'frameworks',
    seeds: 20,
    knownSeed: 1,
    checker: 'statuses-in-order',
  },
  {
    bug: 'read-overtakes-write',
    profile: 'zookeeper',
    seeds: 10,
    knownSeed: 2,
    checker: 'reply-order',
  },
  {
    bug: 'event-after-answer',
    profile: 'zookeeper',
    seeds: 10,
    knownSeed: 1,
    checker: 'watch-before-reply',
  },
  {
    bug: 'session-confirmed-without-majority',
    profile: 'locks',
    seeds: 20,
    knownSeed: 4,
    checker: 'mutual-exclusion',
  },
  {
    bug: 'operators-not-recovered',
    profile: 'day',
    seeds: 12,
    knownSeed: 4,
    checker: 'drained-agent-idle',
  },
  {
    bug: 'operators-not-recovered',
    profile: 'day',
    seeds: 12,
    knownSeed: 5,
    checker: 'role-within-quota',
  },
  {
    bug: 'answered-before-written',
    profile: 'day',
    seeds: 12,
    knownSeed: 1,
    checker: 'operator-commands-durable',
  },
  { bug: 'class-not-notified', profile: 'day', seeds: 12, knownSeed: 2, checker: 'anti-affinity' },
  {
    bug: 'capacity-not-notified',
    profile: 'day',
    seeds: 12,
    knownSeed: 3,
    checker: 'work-conserving',
  },
  {
    bug: 'reservation-withholds-nothing',
    profile: 'backfill',
    seeds: 10,
    knownSeed: 1,
    checker: 'reservation-not-delayed',
  },
  {
    bug: 'reservation-withholds-agent',
    profile: 'backfill',
    seeds: 10,
    knownSeed: 1,
    checker: 'waiting-explained',
  },
  {
    bug: 'backfill-ignores-time-limits',
    profile: 'backfill',
    seeds: 10,
    knownSeed: 1,
    checker: 'waiting-explained',
  },
  {
    bug: 'last-receipts-not-read',
    profile: 'publishes',
    seeds: 20,
    knownSeed: 3,
    checker: 'publish-not-repeated',
  },
  {
    bug: 'unmatched-receipts-ignored',
    profile: 'publishes',
    seeds: 20,
    knownSeed: 1,
    checker: 'publish-not-repeated',
  },
  {
    bug: 'retained-requests-not-served',
    profile: 'publishes',
    seeds: 20,
    knownSeed: 1,
    checker: 'publish-not-lost',
  },
  {
    bug: 'offer-not-returned',
    profile: 'frameworks',
    seeds: 20,
    knownSeed: 1,
    checker: 'liveness',
  },
  {
    bug: 'starting-instance-counted',
    profile: 'services',
    seeds: 20,
    knownSeed: 1,
    checker: 'service-availability',
  },
  {
    bug: 'retired-instance-not-counted',
    profile: 'services',
    seeds: 20,
    knownSeed: 1,
    checker: 'service-surge',
  },
  {
    bug: 'proxies-not-awaited',
    profile: 'services',
    seeds: 20,
    knownSeed: 2,
    checker: 'drained-before-signal',
  },
  {
    bug: 'dependents-not-awaited',
    profile: 'shutdown',
    seeds: 10,
    knownSeed: 1,
    checker: 'dependents-stop-first',
  },
  {
    bug: 'grace-period-capped',
    profile: 'shutdown',
    seeds: 10,
    knownSeed: 1,
    checker: 'full-grace-period',
  },
  {
    bug: 'readiness-ignored',
    profile: 'services',
    seeds: 20,
    knownSeed: 1,
    checker: 'discovery-accurate',
  },
  {
    bug: 'config-files-not-replaced',
    profile: 'services',
    seeds: 20,
    knownSeed: 12,
    checker: 'service-convergence',
  },
  {
    bug: 'instance-loses-place',
    profile: 'full-queue',
    seeds: 20,
    knownSeed: 1,
    checker: 'instance-keeps-place',
  },
  {
    bug: 'places-not-recovered',
    profile: 'full-queue',
    seeds: 20,
    knownSeed: 1,
    checker: 'instance-keeps-place',
  },
  {
    bug: 'instance-gets-no-reservation',
    profile: 'full-queue',
    seeds: 20,
    knownSeed: 1,
    checker: 'instance-before-batch',
  },
  {
    bug: 'successor-needs-no-room',
    profile: 'full-queue',
    seeds: 20,
    knownSeed: 1,
    checker: 'successor-has-room',
  },
  {
    bug: 'instances-preempted-first',
    profile: 'preemption',
    seeds: 20,
    knownSeed: 1,
    checker: 'batch-preempted-first',
  },
  {
    bug: 'instances-preempted-together',
    profile: 'preemption',
    seeds: 20,
    knownSeed: 1,
    checker: 'one-preemption-at-a-time',
  },
  {
    bug: 'before-deploy-failure-ignored',
    profile: 'preemption',
    seeds: 20,
    knownSeed: 1,
    checker: 'before-deploy-first',
  },
  {
    bug: 'eviction-omitted',
    profile: 'lending',
    seeds: 20,
    knownSeed: 1,
    checker: 'guarantee-not-delayed',
  },
  {
    bug: 'eviction-omitted',
    profile: 'lending',
    seeds: 80,
    knownSeed: 2,
    checker: 'instance-not-delayed',
  },
  {
    bug: 'eviction-omitted',
    profile: 'backfill-lending',
    seeds: 20,
    knownSeed: 3,
    checker: 'waiting-explained',
  },
  {
    bug: 'reservation-withholds-nothing',
    profile: 'backfill-lending',
    seeds: 20,
    knownSeed: 2,
    checker: 'reservation-not-delayed',
  },
  {
    bug: 'lent-memory-ignored',
    profile: 'lending',
    seeds: 20,
    knownSeed: 5,
    checker: 'no-overcommit',
  },
  {
    bug: 'revocation-uses-retry',
    profile: 'lending',
    seeds: 20,
    knownSeed: 1,
    checker: 'revocation-uses-no-retry',
  },
  {
    bug: 'promotions-not-recovered',
    profile: 'lending',
    seeds: 40,
    knownSeed: 3,
    checker: 'promoted-in-order',
  },
  {
    bug: 'loans-exceed-maximum',
    profile: 'lending',
    seeds: 100,
    knownSeed: 30,
    checker: 'role-within-quota',
  },
  {
    bug: 'volume-not-grown',
    profile: 'stateful',
    seeds: 20,
    knownSeed: 1,
    checker: 'volume-size-applied',
  },
  {
    bug: 'lost-volume-replaced',
    profile: 'stateful',
    seeds: 20,
    knownSeed: 1,
    checker: 'volume-data-kept',
  },
  {
    bug: 'lost-singleton-replaced',
    profile: 'stateful',
    seeds: 20,
    knownSeed: 3,
    checker: 'single-process',
  },
];

async function findBug(row: Row): Promise<RunResult | undefined> {
  const { bug, profile, seeds, knownSeed, checker } = row;
  const isFound = ({ violations }: RunResult) =>
    violations.some((violation) => violation.checker === checker);
  const known = run({ seed: knownSeed, profile, injectedBugs: bug });
  if (isFound(known)) return known;
  const { results } = await campaign({
    from: 1,
    seeds,
    profile,
    injectedBugs: bug,
    onResult: isFound,
  });
  const found = results.find(isFound);
  if (found !== undefined) console.log(`${bug}, ${checker}: set knownSeed to ${found.seed}`);
  return found;
}

describe('the simulation finds', () => {
  test.each(rows)('$bug with $checker within $seeds seeds of profile $profile', async (row) => {
    const found = await findBug(row);
    expect(found?.violations[0]?.text).toBeDefined();
    expect(found?.seed).toBeLessThanOrEqual(row.seeds);
  });
});
