/** Wherever a failover cuts the commit of a task's end, no task outlives its service. */
import { expect, test } from 'vitest';
import { ServiceCluster } from '../testing/service-cluster.ts';

/** Prepares the service, and returns the action whose writes are cut. */
type Scenario = (world: ServiceCluster) => () => void;

const loseAgent = (world: ServiceCluster) => () => {
  world.agents[0]!.silent = true;
  world.run(75_000);
};

const scenarios: Record<string, Scenario> = {
  'the loss of an instance': (world) => {
    world.deploy({ count: 1, volumes: [{ name: 'data', sizeMiB: 1 }] });
    return loseAgent(world);
  },
  'the loss of two instances that may move': (world) => {
    world.deploy({ count: 2 });
    return loseAgent(world);
  },
  'the loss of beforeDeploy': (world) => {
    world.apply({ count: 1, beforeDeploy: { command: 'migrate' } });
    world.run(1_000);
    return loseAgent(world);
  },
  'a restart': (world) => {
    world.deploy({ count: 1 });
    return () => {
      const { agent, launch } = world.running[0]!;
      agent.status(launch.attemptId, 'TASK_KILLED');
      world.run(1_000);
    };
  },
};

/** Kills the leader after `count` writes of services and tasks. Returns false if there are no more. */
function cutAfter(world: ServiceCluster, count: number, act: () => void): boolean {
  const { coord } = world.cluster;
  const { refuse } = coord;
  let seen = 0;
  coord.refuse = (name, request) => {
    if (name !== 'multi') return undefined;
    if (/"\/mesozoo\/(service|tasks)/.test(JSON.stringify(request))) seen += 1;
    if (seen <= count) return undefined;
    world.master.kill();
    return 'NO_NODE';
  };
  act();
  coord.refuse = refuse;
  return seen > count;
}

test.each(Object.entries(scenarios))('every cut of %s leaves no task behind', (_name, prepare) => {
  const failedCuts: number[] = [];
  let count = 0;
  for (; ; count++) {
    const world = new ServiceCluster([{}], { multiOperationsMax: 3 });
    if (!cutAfter(world, count, prepare(world))) break;
    world.agents[0]!.silent = false;
    world.failOver();
    world.run(5_000);
    world.call('service.stop');
    world.run(15_000);
    if (world.running.length > 0) failedCuts.push(count);
  }
  expect(count).toBeGreaterThan(1);
  expect(failedCuts).toEqual([]);
});
