/**
 * Starts the longest test files first, so that no worker is left alone with one at the end. Vitest
 * does the same from the times of its previous run, but a fresh clone has none.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/**
 * Path prefixes of long files, in the order of their start. Those that fill a core for long, such as
 * Hadoop, Spark and browsers, are kept apart. The list affects only speed.
 */
const LONG_FILES = [
  'simulation/smoke.',
  'simulation/seeds.',
  'actors/coord/paxos/explore.',
  'tests/cluster/kills.',
  'tests/cluster/frameworks.',
  'tests/hosts/hosts.',
  'tests/hosts/lab/production/tutorial.',
  'tests/operations/upgrade/drill.',
  'tests/services/stack/stop.',
  'tests/hosts/lab/trust.',
  'tests/operations/installation.',
  'tests/services/images/engines/engines.',
  'tests/existing-nats/orders.',
  'tests/cluster/web-ui.',
  'tests/services/images/hosts.',
  'tests/hosts/lab/ingress.',
  'tests/cluster/up.',
  'tests/workloads/kubernetes/guide.',
  'tests/hosts/lab/data.',
  'tests/existing-nats/second-cluster.',
  'tests/client/package.',
  'tests/services/images/compose/compose.',
  'tests/cluster/attach.',
  'tests/workloads/spark/shuffle.',
  'tests/existing-nats/deployments.',
  'tests/hosts/lab/python/notebook.',
  'tests/cluster/join-leave.',
  'web/page.',
  'tests/operations/upgrade/logins.',
  'tests/hosts/lab/guides.',
  'tests/cluster/slurm/differential/replay.',
  'tests/workloads/kubernetes/kubernetes.',
  'tests/client/alike/alike.',
  'tests/cluster/pauses.',
  'tests/workloads/spark/differential/everyday.',
  'tests/operations/releases/releases.',
  'tests/python/module.',
  'bench/peers.',
  'tests/docs/site.',
  'tests/cluster/linearizability.',
];

export class LongestFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const long = LONG_FILES.flatMap((prefix) =>
      sorted.filter(({ moduleId }) => moduleId.includes(`/${prefix}`)),
    );
    return [...new Set([...long, ...sorted])];
  }
}
