/**
 * Bugs that the simulation injects to prove that its checkers detect them. Only `simulation/` and
 * tests may enable one (tests/architecture/ enforces this).
 */
export type InjectedBug =
  | 'promise-before-sync'
  | 'majority-counted-wrong'
  | 'ballots-not-compared'
  | 'commit-index-under-another-ballot'
  | 'promise-leaves-out-accepted-slot'
  | 'sequence-gap-skipped'
  | 'repeat-applied'
  | 'wiped-disk-votes'
  | 'new-members-not-asked'
  | 'observer-votes'
  | 'stale-epoch-accepted'
  | 'update-forgotten-before-acknowledgement'
  | 'resource-freed-twice'
  | 'launch-forgotten-before-acknowledgement'
  | 'status-skipped'
  | 'offer-not-returned'
  | 'answered-before-written'
  | 'operators-not-recovered'
  | 'class-not-notified'
  | 'capacity-not-notified'
  | 'reservation-withholds-nothing'
  | 'reservation-withholds-agent'
  | 'backfill-ignores-time-limits'
  | 'starting-instance-counted'
  | 'retired-instance-not-counted'
  | 'instance-loses-place'
  | 'instance-gets-no-reservation'
  | 'successor-needs-no-room'
  | 'proxies-not-awaited'
  | 'dependents-not-awaited'
  | 'grace-period-capped'
  | 'readiness-ignored'
  | 'config-files-not-replaced'
  | 'volume-not-grown'
  | 'lost-volume-replaced'
  | 'lost-singleton-replaced'
  | 'event-after-answer'
  | 'read-overtakes-write'
  | 'session-confirmed-without-majority';

export type InjectedBugs = ReadonlySet<InjectedBug>;
export const NO_INJECTED_BUGS: InjectedBugs = new Set();
