/** Runs ZooKeeper's unmodified Java client against a mesozoo ensemble. */
import { afterAll, beforeAll, describe, it } from 'vitest';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import { JavaScenarioRunner } from './java/scenario-runner.ts';
import { waitForDeletion } from './wait-for-deletion.ts';

const TIMEOUT_MS = 180_000;

describe("ZooKeeper's Java client", () => {
  let cluster: TestCluster;
  let runner: JavaScenarioRunner;
  beforeAll(async () => {
    cluster = await startCluster({ masters: 1, agents: 0 });
    const servers = cluster.zookeeperAddresses.map((each) => `${each.host}:${each.port}`).join();
    runner = await JavaScenarioRunner.start(servers, injectFault);
  }, TIMEOUT_MS);
  afterAll(async () => {
    await runner?.stop();
    await cluster?.stop();
  });

  async function injectFault(fault: string): Promise<void> {
    const [verb, target] = fault.split(' ');
    if (verb === 'kill') {
      const member = cluster.zookeeperAddresses.findIndex(({ port }) => port === Number(target));
      await cluster.kill(`coord-${member + 1}`);
    } else if (verb === 'pause') {
      runner.signal('SIGSTOP');
      await waitForDeletion(cluster.zookeeperAddresses[0]!, target!);
      runner.signal('SIGCONT');
    } else throw new Error(`unknown fault: ${fault}`);
  }

  it.each([
    'Tree createsReadsWritesAndDeletes',
    'Tree createsEveryKindOfZnode',
    'Tree supportsChroot',
    'Tree appliesMultiAtomically',
    'Tree answersPipelinedRequestsInOrder',
    'Watches fireOnce',
    'Watches persist',
    'Watches coverSubtrees',
    'Watches canBeRemoved',
    'Access enforcesAcls',
    'Access reportsIdentities',
    'Sessions endWithTheirEphemerals',
    'Sessions expireWithoutHeartbeats',
    // Must be the last scenario, because it kills a member.
    'Sessions keepWatchesOnAnotherMember',
  ])('%s', (scenario) => runner.run(scenario), TIMEOUT_MS);
});
