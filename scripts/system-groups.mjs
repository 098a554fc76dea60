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

/**
 * The whole tier must end within an hour on two cores, so it leaves out these long tests. Their group,
 * their path and `npm test -- long` run them. Each names a test of the same area that the whole tier
 * keeps, which covers only a part of it.
 */
export const LONG_ONLY_FILES = {
  'tests/chaos/ordinary-account': 'tests/chaos/chaos',
  'tests/client/alike/alike': 'tests/python/module',
  'tests/existing-nats/orders': 'tests/existing-nats/deployments',
  'tests/existing-nats/second-cluster': 'tests/existing-nats/deployments',
  'tests/hosts/hosts': 'tests/hosts/lab/drill/drill',
  'tests/hosts/lab/guides': 'tests/cluster/guides',
  'tests/hosts/lab/production/tutorial': 'tests/hosts/lab/ingress',
  'tests/hosts/lab/python/notebook': 'tests/python/module',
  'tests/hosts/lab/trust': 'tests/trust/accounts',
  'tests/operations/secrets': 'tests/cluster/secrets',
  'tests/operations/upgrade/logins': 'tests/operations/upgrade/drill',
  'tests/services/images/compose/compose': 'tests/services/images/engines/engines',
  'tests/services/stack/stop': 'tests/services/stack/restart',
  'tests/workloads/spark/differential/everyday': 'tests/workloads/spark/shuffle',
  'tests/workloads/training/drill': 'tests/workloads/training/own-job',
};

export function isLongOnly(file) {
  return Object.hasOwn(LONG_ONLY_FILES, file.replace(/\.system\.test\.ts$/, ''));
}
