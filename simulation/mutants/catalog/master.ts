/** Bugs of the master and of frameworks, outside services and scheduling. */
import type { Mutant } from '../core/mutant.ts';

export const masterMutants: readonly Mutant[] = [
  {
    name: 'requeued-for-ever',
    description: 'A task that crashes its host is never held.',
    edits: [
      {
        file: 'actors/framework/tasks/model/requeues.ts',
        find: 'if (losses >= limits.lossesUntilHeld)',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'absent-host-forgotten',
    description: 'A new leader does not know the resources of a host that is down.',
    edits: [
      {
        file: 'actors/master/state/host-list.ts',
        find: 'this.znodes.put(name, record);',
        replace: '',
      },
    ],
  },
  {
    name: 'launch-forgotten-before-acknowledgement',
    description: 'The master forgets a launch whose final status is not acknowledged.',
    edits: [
      {
        file: 'actors/master/launches/lifecycle.ts',
        find: 'launch.framework.launchOwner.onStatus(launch, details);\n    this.forgetIfOver(launch);',
        replace:
          'launch.framework.launchOwner.onStatus(launch, details); this.forgetIfOver(launch, true);',
      },
      {
        file: 'actors/master/launches/lifecycle.ts',
        find: 'forgetIfOver(launch: Launch)',
        replace: 'forgetIfOver(launch: Launch, isEarly = false)',
      },
      {
        file: 'actors/master/launches/lifecycle.ts',
        find: "'ended' && launch.pending.length === 0",
        replace: "'ended' && (isEarly || launch.pending.length === 0)",
      },
    ],
  },
  {
    name: 'status-skipped',
    description: 'An acknowledgement also removes the next status update.',
    edits: [
      {
        file: 'actors/master/launches/status-sender.ts',
        find: 'launch.pending.shift();',
        replace: 'launch.pending.shift(); if (launch.pending.length > 1) launch.pending.shift();',
      },
    ],
  },
  {
    name: 'ends-numbered-out-of-write-order',
    description: 'A failover within a batch leaves a gap in the numbers of ends.',
    edits: [
      {
        file: 'actors/framework/tasks/store/task-store.ts',
        find: 'for (const { task } of puts)',
        replace: 'for (const { task } of puts.toReversed())',
      },
    ],
  },
  {
    name: 'workflow-forgotten',
    description: 'A new leader does not know the archived tasks of a live workflow.',
    edits: [
      {
        file: 'actors/framework/tasks/history/use-tracker.ts',
        find: 'this.records.put(workflow.name, { numbers: workflow.numbers });',
        replace: '',
      },
    ],
  },
  {
    name: 'last-use-forgotten',
    description: 'A task expires as soon as its last use ends.',
    edits: [
      {
        file: 'actors/framework/tasks/history/use-tracker.ts',
        find: 'this.released.push([number, number]);',
        replace: '',
      },
    ],
  },
  {
    name: 'start-time-trusted',
    description: 'A process trusts whatever its clock shows at its start.',
    edits: [
      {
        file: 'actors/core/retention-clock.ts',
        find: 'store?.stored ?? ',
        replace: '',
      },
    ],
  },
  {
    name: 'archived-ends-skipped',
    description: 'A consumer skips the ends of tasks that have moved to the history.',
    edits: [
      {
        file: 'actors/framework/tasks/ends/reader.ts',
        find: 'const entry = locate(number);',
        replace: 'const entry = sequence.tasks.get(number); if (entry === undefined) continue;',
      },
    ],
  },
  {
    name: 'archived-end-numbers-reused',
    description: 'A new leader reuses the numbers of ends that are only in the history.',
    edits: [
      {
        file: 'actors/framework/tasks/ends/sequence.ts',
        find: 'of archived) this.raiseLast(owner, number);',
        replace: 'of archived);',
      },
    ],
  },
  {
    name: 'offer-not-returned',
    description: 'A new subscription leaks the resources of the earlier offers.',
    edits: [
      {
        file: 'actors/master/offers/offer-manager.ts',
        find: 'closeAll(framework: Framework): void {',
        replace:
          'closeAll(framework: Framework): void { for (const offer of framework.offers) offer.allocations.clear();',
      },
    ],
  },
  {
    name: 'answered-before-written',
    description: 'The master answers a request before its writes are committed.',
    edits: [
      {
        file: 'actors/master/leadership/leadership.ts',
        find: 'afterCommit,\n      mayServe',
        replace: 'afterCommit: (effect) => effect(), mayServe',
      },
    ],
  },
  {
    name: 'operators-not-recovered',
    description: 'A new leader ignores the stored roles, policy and maintenance.',
    edits: [
      {
        file: 'actors/master/operators/operators.ts',
        find: 'recover(reader: RecordReader): void {',
        replace: 'recover(reader: RecordReader): void { return;',
      },
    ],
  },
  {
    name: 'last-receipts-not-read',
    description: 'A new leader skips the last receipts of its predecessor.',
    edits: [
      {
        file: 'actors/master/submissions/listener.ts',
        find: 'this.follower.applyStored(first, latest);',
        replace:
          'if (this.sink) this.follower.startAt(next); this.follower.applyStored(first, latest);',
      },
    ],
  },
  {
    name: 'unmatched-receipts-ignored',
    description: 'A new leader runs a request whose receipt arrived first.',
    edits: [
      {
        file: 'actors/master/submissions/server.ts',
        find: 'this.inDoubt.add(request);',
        replace: ';',
      },
    ],
  },
  {
    name: 'doubtful-requests-dropped',
    description: 'A master discards a request that equals an unmatched receipt.',
    edits: [
      {
        file: 'actors/master/submissions/listener.ts',
        find: 'this.retain(delivery, digest);',
        replace: 'if (!this.unmatched.take(digest)) this.retain(delivery, digest);',
      },
    ],
  },
  {
    name: 'doubtful-requests-forwarded',
    description: 'A standby forwards a late copy as a request that the leader has missed.',
    edits: [
      {
        file: 'actors/master/submissions/forwarding.ts',
        find: 'copies.slice(unmatched.count(digest))',
        replace: 'copies',
      },
    ],
  },
  {
    name: 'late-copy-of-another-standby',
    description: "A standby discards a copy because the leader has called another standby's late.",
    edits: [
      {
        file: 'actors/master/submissions/listener.ts',
        find: 'isApplied && standby === this.options.masterId',
        replace: 'isApplied',
      },
    ],
  },
  {
    name: 'doubt-as-young-as-its-copy',
    description: 'A request that the leader has missed passes for the late copy of a recent one.',
    edits: [
      {
        file: 'actors/master/submissions/forwarding.ts',
        find: 'clock.monotonicMs() - sinceMs',
        replace: 'clock.monotonicMs() - copies[0]!.heardAtMs',
      },
    ],
  },
  {
    name: 'retained-requests-not-served',
    description: 'A new leader drops the requests that it retained as a standby.',
    edits: [
      {
        file: 'actors/master/submissions/listener.ts',
        find: "this.lifecycle.send({ type: 'ELECTED' });",
        replace:
          "for (const one of this.requests.all) this.requests.remove(one); this.lifecycle.send({ type: 'ELECTED' });",
      },
    ],
  },
  {
    name: 'receipt-read-before-request',
    description:
      'A starting standby discards the receipts that it reads, though their requests may still arrive.',
    fix: 'b35c67b6',
    edits: [
      {
        file: 'actors/master/submissions/listener.ts',
        find: 'this.follower.applyStored(first, latest);',
        replace:
          'this.follower.applyStored(first, latest); if (this.isStarting) for (const [digest] of latest) this.unmatched.take(digest);',
      },
    ],
  },
  {
    name: 'late-subscribe-ends-newer-one',
    description: 'A late SUBSCRIBE ends a newer subscription of the same instance.',
    fix: 'b6300794',
    edits: [
      {
        file: 'actors/master/api/nats/framework-handler.ts',
        find: 'subscriptions.isSuperseded(call.events)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'repeated-subscribe-fails-over',
    description: 'A duplicated SUBSCRIBE tells a framework that another instance has taken over.',
    fix: 'e7a990c5',
    edits: [
      {
        file: 'actors/master/api/nats/framework-handler.ts',
        find: 'subscriptions.find(call.events)',
        replace: 'undefined',
      },
    ],
  },
  {
    name: 'repeated-call-applied',
    description: 'The master applies a duplicated call of a framework twice.',
    fix: '04d81f1d',
    edits: [
      {
        file: 'actors/master/frameworks/calls/call-handler.ts',
        find: 'framework.stream?.isDuplicate(call.sequence) !== true',
        replace: 'true',
      },
    ],
  },
  {
    name: 'older-registration-confirmed',
    description: 'An agent that has missed the list of its orphans gets their replacements.',
    fix: '901201fb',
    edits: [
      {
        file: 'actors/master/agents/registration.ts',
        find: 'if (serial < agent.abandonSerial) return;',
        replace: '',
      },
    ],
  },
  {
    name: 'registration-stays-incomplete',
    description: 'An agent whose epochAccepted was lost is never asked to register again.',
    fix: '82812407',
    edits: [
      {
        file: 'actors/master/agents/liveness.ts',
        find: "if (agent.chart.state === 'registering')",
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'launch-written-before-release',
    description: 'A launch can be committed before the end of the task whose resources it takes.',
    fix: '24711a97',
    edits: [
      {
        file: 'actors/framework/tasks/lifecycle/attempts.ts',
        find: 'taskStore.writeLast(task);\n    return rejections;',
        replace: 'return rejections;',
      },
    ],
  },
  {
    name: 'refused-launch-uses-attempt',
    description: 'A launch that an agent refuses counts as a lost attempt.',
    fix: '161c4b9f',
    edits: [
      {
        file: 'actors/framework/tasks/lifecycle/statuses.ts',
        find: 'refusalReasons.includes(reason)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'unprepared-launch-fails',
    description: 'A task fails on a host that has lost its directory.',
    edits: [
      {
        file: 'actors/master/launches/status-updates.ts',
        find: 'this.deps.obstacles.onUpdate(launch, update);',
        replace:
          "if (update.obstacle) Object.assign(update, { state: 'TASK_FAILED', reason: 'REASON_LAUNCH_FAILED' });",
      },
    ],
  },
  {
    name: 'unprepared-host-not-avoided',
    description: 'A task returns to the host that has just rejected it for its directory.',
    edits: [
      {
        file: 'actors/master/launches/obstacles.ts',
        find: 'if (lacking === undefined) return;',
        replace: 'if (launch) return;',
      },
    ],
  },
  {
    name: 'reopened-element-skips-dependencies',
    description: 'Requeuing an element unblocks an array whose dependencies were never met.',
    fix: '3fa16653',
    edits: [
      {
        file: 'actors/framework/tasks/actions/reopen.ts',
        find: 'if (!element?.array.chart.isFinal)',
        replace: 'if (true)',
      },
    ],
  },
  {
    name: 'release-holds-array',
    description: 'A repeated release holds its array until its last slice.',
    edits: [
      {
        file: 'actors/framework/tasks/lifecycle/arrays.ts',
        find: 'if (isHeld) progress.held = true;',
        replace: 'progress.held = true;',
      },
    ],
  },
  {
    name: 'retry-without-backoff',
    description: 'The delay between attempts does not grow.',
    edits: [
      {
        file: 'actors/framework/tasks/model/task.ts',
        find: 'backoffFactor ** earlierRetries',
        replace: '1',
      },
    ],
  },
  {
    name: 'named-exit-code-retried',
    description: 'An exit code that must not be retried is retried.',
    edits: [
      {
        file: 'actors/framework/tasks/lifecycle/statuses.ts',
        find: 'isNonRetryable(request, exitCode)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'task-written-before-dependency',
    description:
      'A task can be committed before its dependency, which a new leader then takes as satisfied.',
    fix: '9cba40ea',
    edits: [
      {
        file: 'actors/framework/tasks/store/task-store.ts',
        find: 'change.kind in operationsByChange && namesOtherTasks(change.task)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'overtaken-instance-rejected',
    description:
      'The SDK treats an instance that is overtaken while it subscribes as rejected for good.',
    fix: '0f45d020',
    edits: [
      {
        file: 'actors/framework/sdk/retry-policy.ts',
        find: "FAILED_OVER: 'DISMISSED',",
        replace: '',
      },
    ],
  },
  {
    name: 'orphan-takes-allocated-ports',
    description: 'A late registration allocates the ports of an ended attempt a second time.',
    fix: 'e3e44778',
    edits: [
      {
        file: 'actors/master/agents/registration.ts',
        find: '{ ...resources, ports }',
        replace: 'resources',
      },
    ],
  },
  {
    name: 'report-requested-once',
    description: 'An ended orphan keeps its resources if one request for a report is lost.',
    fix: '83582521',
    edits: [
      {
        file: 'actors/master/agents/registration.ts',
        find: '// The request may be lost.',
        replace: 'return;',
      },
    ],
  },
  {
    name: 'post-acknowledged-early',
    description: 'A change of the problems counts as posted before the webhook has accepted it.',
    edits: [
      {
        file: 'actors/master/alerts/receiver.ts',
        find: "this.lifecycle.send({ type: 'REQUEST_SENT' });",
        replace: "this.lifecycle.send({ type: 'REQUEST_SENT' }); onAccepted?.(Infinity);",
      },
    ],
  },
  {
    name: 'failover-forgets-posted-problems',
    description: 'A new leader does not post the end of a problem that its predecessor has posted.',
    edits: [
      {
        file: 'actors/master/alerts/tracker.ts',
        find: 'this.records.set(key, record);\n      this.dampers',
        replace: 'this.dampers',
      },
    ],
  },
  {
    name: 'array-stored-ahead-of-elements',
    description: 'A stored array can count elements that only the next commit creates.',
    fix: '664a549c',
    edits: [
      {
        file: 'actors/framework/tasks/store/task-store.ts',
        find: 'arrays.set(task, encode(task, kind))',
        replace: '',
      },
    ],
  },
  {
    name: 'missing-history-denies-task',
    description: 'A leader that lacks a part of the history denies that its tasks exist.',
    fix: '6de4f791',
    edits: [
      {
        file: 'actors/framework/tasks/wired-components.ts',
        find: '() => this.health.requireComplete()',
        replace: 'undefined',
      },
    ],
  },
  {
    name: 'silence-starts-task-again',
    description:
      'A task that nobody has declared repeatable starts again when its agent is silent.',
    fix: 'e4d8c0c7',
    edits: [
      {
        file: 'actors/master/agents/unreachable-wait.ts',
        find: '&& !task.isRepeatable) return UNLIMITED;',
        replace: '&& false) return UNLIMITED;',
      },
    ],
  },
  {
    name: 'failure-counts-as-unstarted',
    description: 'A command that has failed by itself runs again on another host without a retry.',
    edits: [
      {
        file: 'actors/framework/tasks/lifecycle/failed-attempts.ts',
        find: 'if (isUnstarted && mayMove) {',
        replace: 'if (mayMove) {',
      },
    ],
  },
];
