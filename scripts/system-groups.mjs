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
  isolation: ['tests/executors/', 'tests/limits/'],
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
