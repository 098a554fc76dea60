/** Bugs of the agent. */
import type { Mutant } from '../core/mutant.ts';

export const agentMutants: readonly Mutant[] = [
  {
    name: 'stop-cancels-tasks',
    description: 'An agent that stops reports its tasks as killed, so they are not requeued.',
    edits: [
      {
        file: 'actors/agent/master/shutdown.ts',
        find: '? undefined : requeued;',
        replace: '? undefined : undefined;',
      },
    ],
  },
  {
    name: 'late-success-ignored',
    description: 'The master discards the success of an attempt that it has given up.',
    edits: [
      {
        file: 'actors/master/launches/status-updates.ts',
        find: 'this.onLateUpdate?.(agentId, update);',
        replace: '',
      },
    ],
  },
  {
    name: 'superseded-attempt-gets-sigterm',
    description: 'An agent lets a batch attempt clean up although its task has moved on.',
    edits: [
      {
        file: 'actors/agent/attempts/attempt-runner.ts',
        find: ' || mayBeSuperseded(attempt)',
        replace: '',
      },
    ],
  },
  {
    name: 'stale-epoch-accepted',
    description: 'The agent obeys a deposed master.',
    edits: [
      {
        file: 'actors/agent/master/registration.ts',
        find: 'if (message.epoch < this.highestEpoch)',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'copied-agent-accepted',
    description: 'The master accepts a copy of an agent whose original answers.',
    edits: [
      {
        file: 'actors/master/agents/duplicates.ts',
        find: 'agent.incarnation === incarnation || !isConnected(agent)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'agent-stays-without-route',
    description: 'The agent stays on a NATS server that has no route to the leading master.',
    fix: '74994830',
    edits: [
      {
        file: 'actors/agent/master/presence.ts',
        find: 'this.selector.checkAfter(inMs + PING_LATENESS_MS);',
        replace: 'this.selector.stop();',
      },
    ],
  },
  {
    name: 'update-forgotten-before-acknowledgement',
    description: 'The agent forgets a status update as soon as it has sent it.',
    edits: [
      {
        file: 'actors/agent/status-updates/status-update-manager.ts',
        find: 'this.deps.send(updates);',
        replace:
          'if (this.deps.send(updates)) for (const { attemptId, number } of updates) this.acknowledge(attemptId, number);',
      },
    ],
  },
  {
    name: 'eviction-omitted',
    description:
      'The agent does not evict revocable attempts for a launch that needs their resources.',
    edits: [
      {
        file: 'actors/agent/attempts/attempt-manager.ts',
        find: '=> this.revoke(attempt, verdict),',
        replace: '=> undefined,',
      },
    ],
  },
  {
    name: 'lent-memory-ignored',
    description: 'The agent starts a task in memory that revocable attempts still use.',
    edits: [
      {
        file: 'actors/agent/attempts/launch-admission.ts',
        find: 'this.attempts.revocable.makeRoomFor(message, decorated)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'grace-period-capped',
    description: 'At a shutdown an instance gets a tenth of its grace period.',
    edits: [
      {
        file: 'actors/agent/master/attempt-stopper.ts',
        find: 'this.signal(entry, graceMs);',
        replace: 'this.signal(entry, graceMs / 10);',
      },
    ],
  },
  {
    name: 'journal-trusts-page-cache',
    description: 'After a failed sync, recovery relies on records that are only in the page cache.',
    fix: '9258aca1',
    edits: [
      {
        file: 'actors/agent/checkpoint/journal.ts',
        find: 'truncate(JOURNAL_FILE, frames.end, 0)',
        replace: 'truncate(JOURNAL_FILE, frames.end)',
      },
    ],
  },
  {
    name: 'zeros-read-as-record',
    description: 'Zeros that a crash left in the journal pass as an empty record.',
    fix: '9258aca1',
    edits: [
      {
        file: 'actors/agent/checkpoint/frames.ts',
        find: 'length === 0 || length',
        replace: 'length',
      },
    ],
  },
  {
    name: 'checkpointed-launch-survives-pause',
    description:
      'After a pause the agent starts a checkpointed attempt that the master may have given up.',
    fix: '99d03985',
    edits: [
      {
        file: 'actors/agent/attempts/launch-queue.ts',
        find: 'if (this.deps.mayLaunch()) this.runner.begin',
        replace: 'if (true) this.runner.begin',
      },
    ],
  },
  {
    name: 'launch-before-registration',
    description: 'An agent that has lost its master obeys launches before it has registered again.',
    fix: '1d1cee8d',
    edits: [
      {
        file: 'actors/agent/master/registration.ts',
        find: 'mayLaunch(): boolean {',
        replace: 'mayLaunch(): boolean { return true;',
      },
    ],
  },
  {
    name: 'older-reply-completes-registration',
    description: 'After a delayed reply, an agent starts a launch that its master has given up.',
    fix: '211b1d06',
    edits: [
      {
        file: 'actors/agent/master/registration.ts',
        find: 'if (round !== undefined && round !== this.round) return;',
        replace: '',
      },
    ],
  },
  {
    name: 'stopping-agent-loses-tasks',
    description:
      'A stopping agent reports the launches that it refuses as lost, so they are not requeued.',
    fix: 'f517b272',
    edits: [
      {
        file: 'actors/agent/model/launch-rejections.ts',
        find: "'REASON_AGENT_DRAINING'",
        replace: "'REASON_AGENT_REMOVED'",
      },
    ],
  },
  {
    name: 'kill-of-ended-attempt-unanswered',
    description: 'The agent does not answer the kill of an attempt that has a tombstone.',
    fix: 'f517b272',
    edits: [
      {
        file: 'actors/agent/attempts/attempt-manager.ts',
        find: 'this.reject(attemptId, this.tombstones.has(attemptId)',
        replace:
          'if (!this.tombstones.has(attemptId)) this.reject(attemptId, this.tombstones.has(attemptId)',
      },
    ],
  },
  {
    name: 'signal-before-checkpoint',
    description:
      'The agent signals a task before the reason is durable, and misreports its end after a crash.',
    fix: 'ecaa57d7',
    edits: [
      {
        file: 'actors/agent/attempts/attempt-runner.ts',
        find: '{ ...reason, saved: false,',
        replace: '{ ...reason, saved: true,',
      },
      {
        file: 'actors/agent/attempts/attempt-runner.ts',
        find: 'if (attempt.stopping === stopping) this.onStoppingSaved(attempt);',
        replace: '',
      },
    ],
  },
  {
    name: 'hanging-launch-not-cancelled',
    description: 'The kill of a launch that hangs on a mount waits for the mount.',
    edits: [
      {
        file: 'actors/agent/attempts/attempt-runner.ts',
        find: 'this.getProcessExecutor(attempt).abandon?.(attemptId);',
        replace: '',
      },
      {
        file: 'actors/agent/attempts/attempt-runner.ts',
        find: 'else this.preparations.get(attempt)?.giveUp();',
        replace: '',
      },
    ],
  },
  {
    name: 'hanging-launch-blocks-others',
    description: 'An agent starts nothing while one of its launches hangs.',
    edits: [
      {
        file: 'actors/agent/attempts/attempt-runner.ts',
        find: 'if (atMs <= oldestMs) this.launchedAtMs.delete(attempt);',
        replace: 'if (atMs <= oldestMs) return Infinity;',
      },
    ],
  },
  {
    name: 'presence-lost-at-reconnect',
    description:
      'The agent does not repeat a report of its presence that a disconnection has lost.',
    fix: 'fc5596c3',
    edits: [
      {
        file: 'actors/agent/master/presence.ts',
        find: 'this.seek();\n      this.changed();',
        replace: 'this.seek();',
      },
    ],
  },
];
