/** The fixture that the cases of tests/cluster/web-ui.system.test.ts share: one cluster and one browser. */
import type { ClusterPage } from '#web/testing/cluster-page.ts';
import type { PageSettings } from '#web/testing/page.ts';
import type { TestCluster } from '../harness.ts';

export interface Fixture {
  /** Two masters and one agent, all with HTTP. */
  readonly cluster: TestCluster;
  /** Opens the web UI at the first master. After the test it is closed and checked for errors. */
  open(hash: string, settings?: PageSettings): Promise<ClusterPage>;
  /** Sends a NATS request as `local`; `name` has no cluster prefix. Rejects on an error reply. */
  call<Reply = Record<string, unknown>>(name: string, request?: object): Promise<Reply>;
}

export const testOptions = { timeout: 120_000 };
