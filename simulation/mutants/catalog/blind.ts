/** Bugs whose authors saw the product and its guides, but not the simulator. */
import type { Mutant } from '../core/mutant.ts';

export const blindMutants: readonly Mutant[] = [
  {
    name: 'moved-session-stays-expiring',
    description:
      'The leader keeps a session marked as expiring after a move has voided the proposed expiry.',
    edits: [
      {
        file: 'actors/coord/server/applier.ts',
        find: 'leases?.onIncarnationEnded(ended.session);',
        replace: "if (ended.reason !== 'moved') leases?.onIncarnationEnded(ended.session);",
      },
    ],
  },
  {
    name: 'read-joins-request-in-flight',
    description:
      'A linearizable read shares a read index request that was sent before the read arrived.',
    edits: [
      {
        file: 'actors/coord/replication/read-index.ts',
        find: '    this.unsent.push(callback);',
        replace:
          '    const latest = this.inFlight.get(this.nextId);\n    (latest?.callbacks ?? this.unsent).push(callback);',
      },
    ],
  },
  {
    name: 'rollback-unlists-ephemeral',
    description:
      "A rolled-back delete restores an ephemeral node without returning it to its session's list of ephemerals.",
    edits: [
      {
        file: 'actors/coord/znodes/store/tree.ts',
        find: 'if (this.removed.size > 0) this.removed.delete(number);',
        replace: 'const isRestored = this.removed.size > 0 && this.removed.delete(number);',
      },
      {
        file: 'actors/coord/znodes/store/tree.ts',
        find: '    this.totalEphemeralCount += 1;',
        replace: '    this.totalEphemeralCount += 1;\n    if (isRestored) return;',
      },
      {
        file: 'actors/coord/znodes/store/tree.ts',
        find: 'const owned = this.ephemerals.get(owner)!;',
        replace: 'const owned = this.ephemerals.get(owner);\n    if (owned === undefined) return;',
      },
    ],
  },
  {
    name: 'child-resync-compares-count',
    description:
      'The client detects a missed child event by comparing the number of children instead of pzxid.',
    edits: [
      {
        file: 'actors/client/watches/watch-table.ts',
        find: 'after.pzxid === before.pzxid',
        replace: 'after.numChildren === before.numChildren',
      },
    ],
  },
  {
    name: 'suspended-loser-keeps-node',
    description:
      'A contender that loses its lock deletes its znode only if the client is connected at that moment.',
    edits: [
      {
        file: 'actors/client/recipes/contender.ts',
        find: 'this.deps.client.session !== undefined)',
        replace: "this.deps.client.state === 'connected')",
      },
    ],
  },
  {
    name: 'kill-before-first-update-not-resent',
    description: 'The master resends a kill only for a launch that has had a status update.',
    edits: [
      {
        file: 'actors/master/launches/dispatcher.ts',
        find: "if (launch.chart.value === 'killing') this.sendKill(launch);\n      else if (launch.updateNumber === 0) this.sendLaunch(launch);",
        replace:
          "if (launch.updateNumber === 0) this.sendLaunch(launch);\n      else if (launch.chart.value === 'killing') this.sendKill(launch);",
      },
    ],
  },
  {
    name: 'returned-agent-leaves-launch-unreachable',
    description:
      "A reregistration restores an unreachable launch only if the agent's report has unacknowledged updates for it.",
    edits: [
      {
        file: 'actors/master/agents/registration.ts',
        find: '      this.markReachable(launch, report);',
        replace:
          '      if (report.unacknowledged.length === 0) continue;\n      this.markReachable(launch, report);',
      },
    ],
  },
  {
    name: 'met-dependencies-counted-as-open',
    description:
      'A blocked task counts dependencies that are already met among those that it waits for.',
    edits: [
      {
        file: 'actors/framework/tasks/lifecycle/dependency-tracker.ts',
        find: 'open: new Set(open),',
        replace: 'open: new Set(conditions),',
      },
    ],
  },
  {
    name: 'compaction-drops-update-number',
    description: 'Journal compaction drops the last acknowledged update of a live attempt.',
    edits: [
      {
        file: 'actors/agent/checkpoint/records.ts',
        find: 'if (lastUpdate !== undefined && updates.length === 0)',
        replace: 'if (lastUpdate !== undefined && updates.length === 0 && hasEnded(attempt))',
      },
    ],
  },
  {
    name: 'recovered-stop-never-signals',
    description:
      "Recovery restores a live attempt's stop reason as not yet checkpointed, which suppresses its signals.",
    edits: [
      {
        file: 'actors/agent/attempts/recovery.ts',
        find: 'saved: true };\n  attempt.started = started;',
        replace: 'saved: false };\n  attempt.started = started;',
      },
    ],
  },
  {
    name: 'compaction-drops-unsynced-update',
    description: 'A compaction of the journal takes an unsynced status update for acknowledged.',
    edits: [
      {
        file: 'actors/agent/attempts/recovery.ts',
        find: 'updates: updates.pending(attemptId),',
        replace: 'updates: updates.unacknowledged(attemptId),',
      },
    ],
  },
  {
    name: 'drain-before-registration-ignored',
    description: 'An agent that is drained before it has registered with a new leader gets tasks.',
    edits: [
      {
        file: 'actors/master/operators/agent-controller.ts',
        find: 'if (agent !== undefined) {\n      this.beginDrain(agent);',
        replace: 'if (agent?.info !== undefined) {\n      this.beginDrain(agent);',
      },
    ],
  },
  {
    name: 'repeated-end-acknowledged-early',
    description: 'A repeated terminal update is acknowledged before its first copy is committed.',
    edits: [
      {
        file: 'actors/master/launches/status-updates.ts',
        find: 'this.acknowledge(agentId, update);\n      if (!isFinal(update.state)) this.abandon',
        replace:
          "this.deps.messenger.send(agentId, { type: 'acknowledge', attemptId: update.attemptId, number: update.number });\n      if (!isFinal(update.state)) this.abandon",
      },
    ],
  },
  {
    name: 'equal-requests-forgotten',
    description: 'A standby matches a receipt to only one of several equal submissions.',
    edits: [
      {
        file: 'actors/master/submissions/retained-requests.ts',
        find: 'const copies = this.byDigest.get(request.digest)!;',
        replace: 'const copies = new Set();',
      },
    ],
  },
  {
    name: 'scale-in-deployment-not-saved',
    description: 'A count that is set during a deployment is lost in a failover.',
    edits: [
      {
        file: 'actors/framework/services/api/service-handlers.ts',
        find: 'progress = undefined;\n    deps.store.saveService(service);',
        replace: 'progress = undefined;\n    deps.store.changed.add(service);',
      },
    ],
  },
  {
    name: 'singleton-end-unconfirmed',
    description: 'A lost singleton counts as ended as soon as its agent is asked.',
    edits: [
      {
        file: 'actors/master/leadership/service-host.ts',
        find: 'if (awaitedEnds.get(attemptId))',
        replace: 'if (awaitedEnds.has(attemptId))',
      },
    ],
  },
  {
    name: 'detached-write-fails-definitely',
    description: 'An applied write is reported as not applied if its session detaches and ends.',
    edits: [
      {
        file: 'actors/client/session/write-queue.ts',
        find: 'error: error(true)',
        replace: 'error: error(write.call !== undefined)',
      },
    ],
  },
  {
    name: 'second-leadership-skips-scan',
    description: 'A coord that leads again never expires the sessions that it inherits.',
    edits: [
      {
        file: 'actors/coord/sessions/expiry.ts',
        find: 'Number.NEGATIVE_INFINITY;\n    this.needsFullScan = true;',
        replace: 'Number.NEGATIVE_INFINITY;',
      },
    ],
  },
  {
    name: 'deadline-not-resumed',
    description: 'A task that runs during a failover is not killed at its deadline.',
    edits: [
      {
        file: 'actors/framework/tasks/lifecycle/task-lifecycle.ts',
        find: 'const { value } = task.chart;\n    this.armTimers(task);',
        replace:
          'const { value, isActive } = task.chart;\n    if (!isActive) this.armTimers(task);',
      },
    ],
  },
  {
    name: 'kill-of-lost-launch-not-resent',
    description: "If a task's launch and its kill are both lost, neither is sent again.",
    edits: [
      {
        file: 'actors/master/launches/dispatcher.ts',
        find: "if (launch.chart.value === 'killing') this.sendKill(launch);\n      else if (launch.updateNumber === 0)",
        replace:
          "if (launch.chart.value === 'killing' && launch.updateNumber > 0) this.sendKill(launch);\n      else if (launch.updateNumber === 0)",
      },
    ],
  },
];
