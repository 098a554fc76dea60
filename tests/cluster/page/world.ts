/** What the cases of tests/cluster/page.integration.test.ts share: one cluster, and one browser. */
import type { ClusterPage } from '../../../web/testing/cluster-page.ts';
import type { PageSettings } from '../../../web/testing/page.ts';
import type { TestCluster } from '../harness.ts';

export interface World {
  /** Two masters and one agent, all with HTTP. */
  readonly cluster: TestCluster;
  /** At the first master. When the test ends it is closed, and must not have thrown. */
  open(hash: string, settings?: PageSettings): Promise<ClusterPage>;
  /** Over NATS as `local`; `name` without the cluster's. Rejects where it is refused. */
  ask<Reply = Record<string, unknown>>(name: string, request?: object): Promise<Reply>;
}

export const patient = { timeout: 120_000 };
