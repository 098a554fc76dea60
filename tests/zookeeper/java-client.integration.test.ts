/** Runs ZooKeeper's unmodified Java client against a mesozoo ensemble. */
import { afterAll, beforeAll, describe, it } from 'vitest';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import { JavaHost } from './java/java-host.ts';
import { foreignClientsMissing } from './support/foreign-clients.ts';
import { untilGone } from './until-gone.ts';

if (foreignClientsMissing !== undefined) console.warn(foreignClientsMissing);
const LIMIT_MS = 180_000;

describe.skipIf(foreignClientsMissing !== undefined)("ZooKeeper's Java client", () => {
  let cluster: TestCluster;
  let host: JavaHost;
  beforeAll(async () => {
    cluster = await startCluster({ masters: 1, agents: 0 });
    const servers = cluster.zookeeperAddresses.map((each) => `${each.host}:${each.port}`).join();
    host = await JavaHost.start(servers, grant);
  }, LIMIT_MS);
  afterAll(async () => {
    await host?.stop();
    await cluster?.stop();
  });

  async function grant(wish: string): Promise<void> {
    const [verb, what] = wish.split(' ');
    if (verb === 'kill') {
      const member = cluster.zookeeperAddresses.findIndex(({ port }) => port === Number(what));
      await cluster.kill(`coord-${member + 1}`);
    } else if (verb === 'pause') {
      host.signal('SIGSTOP');
      await untilGone(cluster.zookeeperAddresses[0]!, what!);
      host.signal('SIGCONT');
    } else throw new Error(`unknown fault: ${wish}`);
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
  ])('%s', (scenario) => host.carryOut(scenario), LIMIT_MS);
});
