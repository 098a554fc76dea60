/** Bugs of the master's allocation, backfill, lending and preemption. */
import type { Mutant } from '../core/mutant.ts';

export const schedulingMutants: readonly Mutant[] = [
  {
    name: 'resource-freed-twice',
    description: 'The resources of an ended launch return to their agent twice.',
    edits: [
      {
        file: 'actors/master/launches/lifecycle.ts',
        find: 'else ledger.release(allocation);',
        replace: 'else ledger.release(allocation); ledger.releaseAgain(allocation);',
      },
      {
        file: 'actors/master/scheduling/ledger/ledger.ts',
        find: 'release(allocation: Allocation): void {',
        replace:
          'releaseAgain({ pool, resources }) { const again = { ...resources, ports: [] }; if (!contains(pool.allocated, again)) return; pool.allocated = subtractResources(pool.allocated, again); this.updateFree(pool); } release(allocation: Allocation): void {',
      },
    ],
  },
  {
    name: 'capacity-not-notified',
    description: 'The allocator does not learn that an ended launch has freed resources.',
    edits: [
      {
        file: 'actors/master/launches/lifecycle.ts',
        find: 'else ledger.release(allocation);',
        replace:
          'else { const { listener } = ledger; ledger.listener = undefined; ledger.release(allocation); ledger.listener = listener; }',
      },
    ],
  },
  {
    name: 'class-not-notified',
    description:
      'Each task has a kind of its own, so the constraints unique and atMost never apply.',
    edits: [
      {
        file: 'actors/framework/tasks/lifecycle/resource-requests.ts',
        find: '    requested,',
        replace: 'requested: { ...requested, kind: id },',
      },
    ],
  },
  {
    name: 'reservation-withholds-nothing',
    description: 'Any task may take the resources of a backfill reservation.',
    edits: [
      {
        file: 'actors/master/scheduling/backfill/reservations.ts',
        find: 'if (blocking.length === 0) return pool.free;',
        replace: 'return pool.free;',
      },
    ],
  },
  {
    name: 'replan-reads-stale-index',
    description:
      'A reservation that has moved is listed on its old agent while the next is planned.',
    edits: [
      {
        file: 'actors/master/scheduling/backfill/reservations.ts',
        find: 'GPU models.\n      this.index();',
        replace: 'GPU models.',
      },
    ],
  },
  {
    name: 'reservation-withholds-agent',
    description: 'A backfill reservation withholds its whole agent.',
    edits: [
      {
        file: 'actors/master/scheduling/backfill/reservations.ts',
        find: 'if (blocking.length === 0) return pool.free;',
        replace:
          'return blocking.length === 0 ? pool.free : subtractResources(pool.free, pool.free);',
      },
    ],
  },
  {
    name: 'backfill-ignores-time-limits',
    description: 'A task that would end before a reservation is due is not backfilled.',
    edits: [
      {
        file: 'actors/master/scheduling/backfill/reservations.ts',
        find: 'if (reservation.request.instance !== undefined) return false;',
        replace: 'return false;',
      },
    ],
  },
  {
    name: 'revocation-uses-retry',
    description: 'The eviction of a revocable task counts as a failed attempt.',
    edits: [
      {
        file: 'actors/framework/tasks/lifecycle/attempts.ts',
        find: 'toTaskEvent(task, status)',
        replace: 'toTaskEvent(task, attempt.revocable ? { ...status, reason: undefined } : status)',
      },
    ],
  },
  {
    name: 'loans-exceed-maximum',
    description: 'Revocable tasks continue beyond the limit of their role.',
    edits: [
      {
        file: 'actors/master/launches/revocable.ts',
        find: 'if (ledger.loans.isEmpty) return;\n    const isEnding',
        replace: 'return; const isEnding',
      },
    ],
  },
  {
    name: 'promotions-not-recovered',
    description: 'A new leader never promotes the revocable launches of its predecessor.',
    edits: [
      {
        file: 'actors/master/launches/revocable.ts',
        find: 'begin(): void {',
        replace: 'begin(): void { return;',
      },
    ],
  },
  {
    name: 'instance-gets-no-reservation',
    description: 'Batch tasks overtake an instance that waits for room.',
    edits: [
      {
        file: 'actors/master/scheduling/allocator/instance-scheduler.ts',
        find: 'private reserve(entry: QueueEntry): void {',
        replace: 'private reserve(entry: QueueEntry): void { return;',
      },
    ],
  },
  {
    name: 'instances-preempted-first',
    description: 'Preemption takes instances and spares batch work.',
    edits: [
      {
        file: 'actors/master/scheduling/preemption/plan.ts',
        find: '!isInstance || this.takesInstances',
        replace: 'isInstance && this.takesInstances',
      },
    ],
  },
  {
    name: 'instances-preempted-together',
    description: 'Preemption stops several instances at once.',
    edits: [
      {
        file: 'actors/master/launches/preemptor.ts',
        find: 'hasStoppedInstance ||= launch !== undefined;',
        replace: '',
      },
    ],
  },
  {
    name: 'recovered-instances-share-place',
    description: 'After a failover, instances that were launched together share one place.',
    fix: 'e0a7b627',
    edits: [
      {
        file: 'actors/master/scheduling/allocator/instance-class.ts',
        find: 'const { placeId, newVolumesMiB = 0 } = instance!;',
        replace: "const { newVolumesMiB = 0 } = instance!; const placeId = '';",
      },
    ],
  },
];
