import { expect, test } from 'vitest';
import { VirtualCluster } from './virtual-cluster.ts';

test('a master with an election delay joins at once behind a leader, and otherwise only after the delay', () => {
  const cluster = new VirtualCluster({
    masters: 2,
    agents: 0,
    master: { electionDelayMs: 30_000 },
  });
  expect(cluster.world.nowMs).toBeGreaterThan(30_000);
  const { leader } = cluster;
  const { process } = cluster.masters.find((each) => each !== leader)!;
  process.crash('process');
  process.start();
  cluster.run(1000);
  leader.process.stop();
  cluster.until(() => process.actor?.state() === 'elected.leading.serving', 20_000);
});
