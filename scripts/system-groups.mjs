/**
 * The groups of `npm test -- system`, which .github/workflows/test.yml runs side by side. Every test
 * is in exactly one group.
 */

/** Every `*.slow.test.ts`. */
export const SLOW_GROUP = 'slow';
/** The system tests that no other group has. */
const DEFAULT_GROUP = 'components';

/** The directories of each group's system tests. The first match counts. */
const directories = {
  chaos: ['tests/chaos/'],
  isolation: ['tests/executors/', 'tests/limits/', 'tests/trust/'],
  workloads: ['tests/workloads/', 'tests/cluster/slurm/', 'tests/mesos/'],
  cluster: ['tests/cluster/'],
  operations: ['tests/operations/', 'tests/hosts/'],
  services: ['tests/services/'],
  zookeeper: ['tests/zookeeper/'],
};

export const groupNames = [...Object.keys(directories), DEFAULT_GROUP, SLOW_GROUP];

/** Returns the group of a system test. `file` is relative to the repository. */
export function getGroup(file) {
  const contains = (name) => directories[name].some((directory) => file.startsWith(directory));
  return Object.keys(directories).find(contains) ?? DEFAULT_GROUP;
}

/**
 * Path prefixes of long system tests that wait for grace periods and timeouts, and so take hardly
 * longer on a busy host. Their stage should end a little before the one beside it.
 */
const WAITING_FILES = [
  'tests/cluster/leave-volumes.',
  'tests/cluster/metrics.',
  'tests/cluster/publishes.',
  'tests/cluster/slow-member.',
  'tests/executors/services.',
  'tests/existing-nats/second-cluster.',
  'tests/hosts/lab/drill/drill.',
  'tests/operations/backup.',
  'tests/operations/secrets.',
  'tests/operations/upgrade/logins.',
  'tests/operations/variables/',
  'tests/services/discovery/discovery.',
  'tests/services/etcd/etcd.',
  'tests/services/guide.',
  'tests/services/images/networks.',
  'tests/services/stack/stack.',
  'tests/services/stack/stop.',
  'tests/services/volume-move.',
  'tests/services/written-values.',
  'tests/workloads/training/drill.',
  'tests/zookeeper/libraries/locks.',
  'tests/zookeeper/stalls.',
];

export function isMostlyWaiting(file) {
  return WAITING_FILES.some((prefix) => file.startsWith(prefix));
}
