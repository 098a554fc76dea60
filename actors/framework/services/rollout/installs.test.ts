import { expect, test } from 'vitest';
import { ServiceCluster } from '../testing/service-cluster.ts';

test("an install shows in the status, and its time does not count toward a deployment's deadline", () => {
  const world = new ServiceCluster([{}]);
  const agent = world.agents[0]!;
  const { id: source } = world.call('source.create', { files: { main: '' } });
  const start = agent.onLaunch;
  let finishInstall: (() => void) | undefined;
  agent.onLaunch = (launch) => {
    for (const message of ['fetching', 'installing'])
      agent.status(launch.attemptId, 'TASK_STARTING', { message });
    finishInstall = () => start(launch);
  };
  const update = { deadlineSeconds: 10, minReadySeconds: 5 };
  world.apply({ source, install: 'npm ci', count: 1, update });
  // The install ends just before a third deadline would.
  world.run(29_000);
  expect(world.status.instances).toMatchObject([{ message: 'installing' }]);
  finishInstall!();
  expect(world.finish().state).toBe('succeeded');
});
