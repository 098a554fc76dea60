/** Bugs of the framework for services. */
import type { Mutant } from '../core/mutant.ts';

export const serviceMutants: readonly Mutant[] = [
  {
    name: 'starting-instance-counted',
    description: 'A rollout counts a starting instance as available.',
    edits: [
      {
        file: 'actors/framework/services/rollout/reconciler.ts',
        find: 'const stopsFirst =',
        replace: "if (chart.isActive) health = 'available'; const stopsFirst =",
      },
    ],
  },
  {
    name: 'retired-instance-not-counted',
    description: 'A retired instance that still runs does not count towards the surge.',
    edits: [
      {
        file: 'actors/framework/services/rollout/reconciler.ts',
        find: 'const stopsFirst =',
        replace: "if (isRetired(instance)) health = 'unreachable'; const stopsFirst =",
      },
    ],
  },
  {
    name: 'instance-loses-place',
    description: 'An instance gives up its resources during its backoff.',
    edits: [
      {
        file: 'actors/framework/services/rollout/places.ts',
        find: 'if (this.needsRoom(instance)) {',
        replace:
          "if (instance.chart.value === 'backoff') continue; if (this.needsRoom(instance)) {",
      },
    ],
  },
  {
    name: 'places-not-recovered',
    description: 'A new leader forgets which resources the instances keep.',
    edits: [
      {
        file: 'actors/framework/services/services-framework.ts',
        find: 'if (instance.kept) stored.set',
        replace: 'if (false) stored.set',
      },
    ],
  },
  {
    name: 'successor-needs-no-room',
    description: 'An update stops an instance whose successor does not fit.',
    edits: [
      {
        file: 'actors/framework/services/rollout/places.ts',
        find: 'isServingOutdated(one) && wanted.has(one.index)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'before-deploy-failure-ignored',
    description: 'A deployment continues after its beforeDeploy command has failed.',
    edits: [
      {
        file: 'actors/framework/services/rollout/preparation.ts',
        find: "if (task.state === 'TASK_FINISHED') {",
        replace: 'if (true) {',
      },
    ],
  },
  {
    name: 'proxies-not-awaited',
    description: 'An instance is signalled while proxies still have connections to it.',
    edits: [
      {
        file: 'actors/framework/services/instances/instances.ts',
        find: 'serviceHost.catalog.isDrained(taskId!, volatile.withdrawn.revision)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'dependents-not-awaited',
    description: 'At a shutdown an instance stops before those that depend on it.',
    edits: [
      {
        file: 'actors/framework/services/instances/agent-shutdown.ts',
        find: '= listDependents(deps, service)',
        replace: '= []',
      },
      {
        file: 'actors/agent/master/attempt-stopper.ts',
        find: 'this.listAwaitedDependents(service, candidates)',
        replace: '[]',
      },
    ],
  },
  {
    name: 'readiness-ignored',
    description: 'An instance counts as ready whatever its checks report.',
    edits: [
      {
        file: 'actors/framework/services/instances/instances.ts',
        find: 'toCheckEvent(task, getVersion(service, instance.version))',
        replace: "'CHECKS_PASSED'",
      },
    ],
  },
  {
    name: 'config-files-not-replaced',
    description: 'A running instance never gets changed configuration files.',
    edits: [
      {
        file: 'actors/framework/services/instances/instances.ts',
        find: 'revision <= (instance.filesRevision ?? 0)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'volume-not-grown',
    description: 'A deployment ignores the larger size of a volume.',
    edits: [
      {
        file: 'actors/framework/services/api/service-handlers.ts',
        find: 'deps.serviceHost.volumes.grow(listResized(deps, { definition, owner, count }), owner);',
        replace: '',
      },
    ],
  },
  {
    name: 'lost-volume-replaced',
    description: 'An instance whose volume is lost starts on an empty one.',
    edits: [
      {
        file: 'actors/framework/services/placement/waits.ts',
        find: 'if (loss !== undefined)',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'volume-copied-under-writer',
    description: 'A move copies a volume before its instance has stopped.',
    edits: [
      {
        file: 'actors/master/volumes/mover.ts',
        find: "else if (state === 'stopping') this.awaitWriters(move);",
        replace: "else if (state === 'stopping') moves.send(move, 'WRITERS_STOPPED');",
      },
    ],
  },
  {
    name: 'lost-singleton-replaced',
    description: 'A singleton is replaced while its process may still run.',
    edits: [
      {
        file: 'actors/framework/services/placement/singleton.ts',
        find: 'task !== undefined && !wasGivenUp(task)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'account-ignored-for-binding',
    description: 'An instance is bound to an agent that cannot run its account.',
    edits: [
      {
        file: 'actors/master/leadership/service-host.ts',
        find: 'canRunAs(agent!.account, account)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'partial-catalog-sent',
    description: 'A new leader sends its catalog before it has published every recovered service.',
    edits: [
      {
        file: 'actors/master/agents/catalog-publisher.ts',
        find: 'if (!this.isComplete) return;',
        replace: '',
      },
    ],
  },
];
