/** Bugs of calls: in their segments, and in what a new leader makes of its workers. */
import type { Mutant } from '../core/mutant.ts';

const LOG = 'actors/framework/tasks/store/segment-log.ts';
const READER = 'actors/framework/tasks/store/segment-reader.ts';
const DISPATCHER = 'actors/framework/tasks/calls/dispatcher.ts';

export const callMutants: readonly Mutant[] = [
  {
    name: 'call-removal-ignored',
    description: 'A new leader brings back the calls that were archived.',
    edits: [
      {
        file: READER,
        find: 'for (const number of decoded.removed) decided.add(number);',
        replace: '',
      },
    ],
  },
  {
    name: 'oldest-call-row-wins',
    description: 'A new leader gives a call the state of its full row, and ignores later ones.',
    edits: [{ file: READER, find: 'latest.get(number) ?? { state', replace: '{ state' }],
  },
  {
    name: 'recovered-call-not-placed',
    description: 'A new leader does not record which segments its calls need.',
    edits: [{ file: READER, find: 'this.log.place(call, segment, length);', replace: '' }],
  },
  {
    name: 'recovered-segments-reversed',
    description: 'A new leader takes its newest segment for the oldest.',
    edits: [{ file: READER, find: 'segments.reverse()', replace: 'segments' }],
  },
  {
    name: 'younger-segment-deleted',
    description: 'A segment without a needed full row is deleted while older ones stay.',
    edits: [
      {
        file: LOG,
        find: 'const survivors: Call[] = [];',
        replace: `const survivors: Call[] = [];
          this.segments.sort((a, b) => Math.sign(a.neededRows) - Math.sign(b.neededRows));`,
      },
    ],
  },
  {
    name: 'segment-deleted-before-rewrite',
    description: 'A segment is deleted before its calls are written again.',
    edits: [
      { file: LOG, find: '[...rewritten, ...deletions]', replace: '[...deletions, ...rewritten]' },
    ],
  },
  {
    name: 'segments-never-rewritten',
    description: 'One waiting call keeps all later segments.',
    edits: [{ file: LOG, find: 'if (!isWasteful ||', replace: 'if (true ||' }],
  },
  {
    name: 'call-receipt-in-later-multi',
    description: "A call's receipt is not committed with its segment.",
    edits: [
      {
        file: 'actors/framework/tasks/tasks-framework.ts',
        find: 'segment ? treePaths.callSegment(segment.serial) : ',
        replace: '',
      },
    ],
  },
  {
    name: 'call-sequence-reused',
    description: 'A new leader continues after the highest sequence of the calls that still run.',
    edits: [
      {
        file: DISPATCHER,
        find: 'worker.lastSequence = Math.max(worker.lastSequence, worker.received);',
        replace: '',
      },
    ],
  },
  {
    name: 'journal-trusted-after-power-cut',
    description: 'A call whose start the journal has lost counts as one that has not started.',
    edits: [
      {
        file: 'actors/shared/worker-end.ts',
        find: '(exitCode ?? signal) === undefined ? undefined : ',
        replace: '',
      },
    ],
  },
  {
    name: 'late-worker-death-excused',
    description:
      'A worker that has died before its agent was removed counts as lost with its host.',
    edits: [{ file: DISPATCHER, find: 'worker.end ??= report.end;', replace: '' }],
  },
  {
    name: 'worker-end-not-recovered',
    description: 'An agent that restarts forgets how its workers have ended.',
    edits: [
      {
        file: 'actors/agent/attempts/worker-ends.ts',
        find: 'for (const [attemptId, end] of ends) this.ends.set(attemptId, end);',
        replace: '',
      },
    ],
  },
  {
    name: 'throttle-not-recovered',
    description: 'A new leader forgets which calls hold the permits of a key.',
    edits: [
      {
        file: 'actors/framework/tasks/lifecycle/throttles.ts',
        find: 'if (chart.isActive) key.active.add(task);',
        replace: '',
      },
    ],
  },
];
