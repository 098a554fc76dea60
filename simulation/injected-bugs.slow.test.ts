/**
 * Validates the checkers by fault injection: each injected bug must be found by the expected
 * checker within the given number of seeds. Checkers without an injected bug are tested with
 * hand-made histories (checkers.test.ts).
 */
import { describe, expect, test } from 'vitest';
import type { InjectedBug } from '../actors/core/injected-bugs.ts';
import { campaign } from './campaign.ts';
import type { CheckerName } from './core/violations.ts';
import type { ProfileName } from './faults/profile.ts';

interface Row {
  readonly bug: InjectedBug;
  readonly profile: ProfileName;
  /** Maximum number of seeds. */
  readonly seeds: number;
  readonly checker: CheckerName;
}

const rows: readonly Row[] = [
  { bug: 'promise-before-sync', profile: 'power', seeds: 40, checker: 'one-value-per-slot' },
  {
    bug: 'majority-counted-wrong',
    profile: 'partitions',
    seeds: 40,
    checker: 'one-value-per-slot',
  },
  { bug: 'ballots-not-compared', profile: 'duel', seeds: 250, checker: 'actor-crash' },
  {
    bug: 'commit-index-under-another-ballot',
    profile: 'duel',
    seeds: 60,
    checker: 'one-value-per-slot',
  },
  {
    bug: 'promise-leaves-out-accepted-slot',
    profile: 'disks',
    seeds: 40,
    checker: 'one-value-per-slot',
  },
  { bug: 'sequence-gap-skipped', profile: 'duel', seeds: 60, checker: 'session-order' },
  { bug: 'repeat-applied', profile: 'sessions', seeds: 20, checker: 'session-order' },
  { bug: 'wiped-disk-votes', profile: 'wipes', seeds: 100, checker: 'one-value-per-slot' },
  { bug: 'observer-votes', profile: 'observers', seeds: 150, checker: 'one-value-per-slot' },
  {
    bug: 'stale-epoch-accepted',
    profile: 'late',
    seeds: 100,
    checker: 'epoch-fencing',
  },
  {
    bug: 'update-forgotten-before-acknowledgement',
    profile: 'failover',
    seeds: 40,
    checker: 'one-final-state',
  },
  { bug: 'resource-freed-twice', profile: 'cluster', seeds: 10, checker: 'no-overcommit' },
  {
    bug: 'launch-forgotten-before-acknowledgement',
    profile: 'frameworks',
    seeds: 10,
    checker: 'launch-retained',
  },
  { bug: 'status-skipped', profile: 'frameworks', seeds: 20, checker: 'statuses-in-order' },
  { bug: 'read-overtakes-write', profile: 'zookeeper', seeds: 10, checker: 'reply-order' },
  { bug: 'event-after-answer', profile: 'zookeeper', seeds: 10, checker: 'watch-before-reply' },
  {
    bug: 'session-confirmed-without-majority',
    profile: 'locks',
    seeds: 20,
    checker: 'mutual-exclusion',
  },
  { bug: 'operators-not-recovered', profile: 'day', seeds: 12, checker: 'drained-agent-idle' },
  { bug: 'operators-not-recovered', profile: 'day', seeds: 12, checker: 'role-within-quota' },
  {
    bug: 'answered-before-written',
    profile: 'day',
    seeds: 12,
    checker: 'operator-commands-durable',
  },
  { bug: 'class-not-notified', profile: 'day', seeds: 12, checker: 'anti-affinity' },
  { bug: 'capacity-not-notified', profile: 'day', seeds: 12, checker: 'work-conserving' },
  { bug: 'offer-not-returned', profile: 'frameworks', seeds: 20, checker: 'liveness' },
];

describe('the simulation finds', () => {
  test.each(rows)(
    '$bug with $checker within $seeds seeds of profile $profile',
    { timeout: 1_200_000 },
    async (row) => {
      const { bug, profile, seeds, checker } = row;
      const sees = (result: { violations: readonly { checker: CheckerName }[] }) =>
        result.violations.some((violation) => violation.checker === checker);
      const { results } = await campaign({
        from: 1,
        seeds,
        profile,
        injectedBugs: bug,
        onResult: sees,
      });
      const found = results.find(sees);
      console.log(
        `${bug}: ${found === undefined ? 'NOT FOUND' : `seed ${found.seed}`} of ${results.length} run`,
      );
      expect(found?.violations[0]?.text).toBeDefined();
    },
  );
});
