/**
 * Starts the longest test files first, so that no worker is left alone with one at the end. Vitest
 * does the same from the times of its previous run, but a fresh clone has none.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** Path prefixes of files that take more than about half a minute. The list affects only speed. */
const LONG_FILES = [
  'simulation/seeds.',
  'actors/coord/paxos/explore.',
  'tests/hosts/hosts.',
  'tests/hosts/lab/',
  'tests/operations/upgrade/drill.',
  'tests/workloads/training/drill.',
  'tests/executors/conformance.',
  'tests/workloads/kubernetes/kubernetes.',
  'tests/cluster/web-ui.',
  'web/page.',
  'tests/workloads/spark/shuffle.',
  'tests/workloads/spark/differential/everyday.',
  'tests/cluster/slurm/differential/replay.',
  'tests/services/guide.',
  'tests/services/discovery/discovery.',
  'tests/cluster/up.',
  'tests/cluster/kills.',
  'tests/cluster/pauses.',
  'tests/cluster/join-leave.',
  'tests/cluster/frameworks.',
  'tests/cluster/linearizability.',
  'tests/zookeeper/ours.',
  'tests/zookeeper/recorded.',
  'tests/zookeeper/observers.',
  'tests/services/stack/stack.',
  'tests/services/stack/stop.',
  'tests/services/images/',
  'tests/client/package.',
  'tests/operations/releases/releases.',
  'tests/operations/upgrade/logins.',
  'tests/operations/upgrade/by-hand.',
  'tests/existing-nats/orders.',
];

export class LongestFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLong = ({ moduleId }: TestSpecification) =>
      LONG_FILES.some((prefix) => moduleId.includes(`/${prefix}`));
    const sorted = await super.sort(files);
    return [...sorted.filter(isLong), ...sorted.filter((file) => !isLong(file))];
  }
}
