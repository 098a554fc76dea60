/**
 * Says where each system, workload and guest test runs. An entry is the beginning of a path from the
 * repository's root. test-selection.test.ts checks that no file is left out.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';

/** What `npm test -- system` runs for each change. A new entry must fit into the 25 minutes of .ci/run. */
export const EACH_CHANGE = [
  // Components without a cluster, and the checkers of other languages.
  ...['cli/', 'runtime/', 'supervisor/config/', 'supervisor/logins/', 'tests/architecture/'],
  ...['tests/credentials.', 'tests/fuzz/', 'tests/nats-users.', 'tests/python/no-cluster.'],
  // Scenarios on the shared clusters.
  ...['attach', 'exec', 'reruns', 'schedules', 'sources'].map((name) => `tests/cluster/${name}.`),
  ...['functions', 'results', 'workflows'].map((name) => `tests/client/${name}.`),
  'tests/mesos/agent/real.',
  // Scenarios that need other settings or more agents.
  ...['files', 'slurm/commands', 'task-outputs', 'whole-results'].map(
    (name) => `tests/cluster/${name}.`,
  ),
  ...['secrets', 'user-isolation'].map((name) => `tests/cluster/${name}.`),
  // A join, a restore, an upgrade, an ordinary account beside a root agent, a container, a browser and
  // a ZooKeeper client. `npm test` has the failovers.
  'tests/cluster/join-leave.',
  'tests/operations/backup.',
  'tests/operations/upgrade/older-node.',
  'tests/trust/root-agent.',
  'tests/executors/container.',
  'web/page.',
  'tests/zookeeper/java-client.',
];

/**
 * @typedef {object} ReleasePart
 * @property {string[]} [system] Selects `*.system.test.ts`. The first part that matches has the file.
 * @property {string[]} [workload] Selects `*.workload.test.ts`, likewise.
 * @property {string[]} [guest] Selects `*.guest.test.ts`, likewise.
 * @property {boolean} [isSerial] Its system tests run one at a time, as workloads always do.
 * @property {string[]} [projects] Whole projects of vitest.config.ts.
 * @property {string[][]} [commands] Programs that count as one test each.
 */

/**
 * The parts of `npm test -- release`. A part runs the long form of each test of its area, also of
 * those in `EACH_CHANGE`. Split one that takes over 45 minutes on two cores.
 * @type {Record<string, ReleasePart>}
 */
export const RELEASE_PARTS = {
  units: { projects: ['quick', 'integration*'] },
  simulation: { projects: ['slow*'] },
  components: {
    system: [
      ...['bench/', 'cli/', 'runtime/', 'scripts/', 'supervisor/'],
      ...['tests/architecture/', 'tests/credentials.', 'tests/fuzz/', 'tests/nats-'],
    ],
  },
  web: { system: ['web/', 'tests/cluster/web-ui.', 'tests/cluster/live-charts.', 'tests/docs/'] },
  slurm: {
    system: ['tests/cluster/slurm/'],
    workload: ['tests/cluster/slurm/', 'tests/workloads/tools/slurm-tools.'],
  },
  cluster: { system: ['tests/cluster/'], workload: ['tests/cluster/'] },
  clients: { system: ['tests/client/', 'tests/existing-nats/', 'tests/mesos/'] },
  python: { system: ['tests/python/', 'tests/hosts/lab/python/'] },
  zookeeper: {
    system: ['tests/zookeeper/', 'tests/operations/migration/'],
    workload: ['tests/operations/migration/'],
  },
  newest: { commands: [['cli/mesozoo', 'run', 'tests/newest/main.ts']] },
  isolation: { system: ['tests/executors/', 'tests/trust/'] },
  // These measure cpu limits, which another test's load would distort.
  limits: { system: ['tests/limits/'], isSerial: true },
  // The kernel gives all containers together the cpu share of one server process, so another test's
  // cluster would starve them.
  chaos: { system: ['tests/chaos/'], workload: ['tests/operations/compose.'], isSerial: true },
  images: {
    system: ['tests/services/images/'],
    workload: ['tests/services/images/', 'tests/services/stack/images.'],
  },
  services: { system: ['tests/services/'] },
  'stored-data': {
    system: ['tests/operations/releases/'],
    workload: ['tests/operations/upgrade/older.'],
  },
  'stopped-hosts': { workload: ['tests/hosts/lab/releases/stopped.'] },
  'killed-hosts': { workload: ['tests/hosts/lab/releases/killed.'] },
  upgrades: {
    system: ['tests/operations/upgrade/'],
    workload: [
      'tests/operations/upgrade/',
      'tests/operations/variables/',
      'tests/hosts/lab/upgrade/',
    ],
  },
  operations: { system: ['tests/operations/'], workload: ['tests/operations/'] },
  production: {
    system: ['tests/hosts/lab/ingress.', 'tests/hosts/lab/production/'],
    workload: ['tests/hosts/lab/production/'],
  },
  'time-lapse': { workload: ['tests/hosts/lab/time-lapse/'] },
  lab: { system: ['tests/hosts/lab/'], workload: ['tests/hosts/lab/'] },
  // The servers of hosts.system.test.ts keep their raised priority.
  hosts: { system: ['tests/hosts/'], workload: ['tests/hosts/', 'tests/soak/'], isSerial: true },
  hadoop: { workload: ['tests/workloads/hadoop/', 'tests/workloads/tools/hdfs.'] },
  'spark-comparison': {
    system: ['tests/workloads/spark/differential/'],
    workload: ['tests/workloads/spark/differential/'],
  },
  spark: { system: ['tests/workloads/spark/'], workload: ['tests/workloads/spark/'] },
  kubernetes: {
    system: ['tests/workloads/kubernetes/'],
    workload: ['tests/workloads/kubernetes/'],
  },
  training: {
    system: ['tests/workloads/mpi/', 'tests/workloads/training/'],
    workload: ['tests/workloads/mpi/', 'tests/workloads/training/'],
  },
  'guest-boot': {
    guest: ['power-cut', 'shutdown', 'units', 'upgrade'].map((name) => `tests/guest/${name}.`),
  },
  'guest-tasks': { guest: ['tests/guest/'] },
  'minimal-debian': {
    commands: [['tests/minimal-host.sh'], ['tests/minimal-host.sh', '--no-account']],
  },
};

/** The kinds of test files that need more than Node and Perl. Each is a project of vitest.config.ts. */
export const KINDS = /** @type {const} */ (['system', 'workload', 'guest']);

/** @param {string} file */
export function getKind(file) {
  return KINDS.find((kind) => file.endsWith(`.${kind}.test.ts`));
}

/**
 * Returns the name of the release part that runs a file.
 * @param {string} file
 */
export function findPart(file) {
  const kind = getKind(file);
  return Object.keys(RELEASE_PARTS).find(
    (name) => kind && RELEASE_PARTS[name][kind]?.some((prefix) => file.startsWith(prefix)),
  );
}

/**
 * Lists the system, workload and guest tests.
 * @param {string} root
 * @param {string} directory
 * @returns {string[]}
 */
export function listFiles(root, directory = '') {
  return readdirSync(join(root, directory), { withFileTypes: true })
    .filter(({ name }) => !/^(\.|node_modules$)/.test(name))
    .flatMap((entry) => {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) return listFiles(root, path);
      return getKind(path) ? [path] : [];
    });
}
