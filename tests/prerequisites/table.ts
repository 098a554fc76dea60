/**
 * Everything that a system test, a workload, a guest test or a benchmark needs besides Node, Perl
 * and nats-server. `npm test` needs none of it. install.ts has the rule for installing.
 */
import { join } from 'node:path';
import { buildArchives, getArchivesDirectory } from '#supervisor/install/archives.ts';
import { ensurePythonTools, ensureSubmitit } from '../cluster/slurm/python-tools.ts';
import { installOnce } from '../hosts/lab/packages.ts';
import { ensureLatestNats, ensureLatestNatsServer } from '../hosts/latest-nats.ts';
import { ensureMesosGo, ensureNpmClients, ensurePymesos } from '../mesos/clients/install.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '../operations/releases/build.ts';
import { packCheckout } from '../operations/upgrade/release.ts';
import { findBrowser } from '../support/browser.ts';
import { ensureCondaProgram, explainMissingProgram } from '../support/conda.ts';
import { findGo } from '../support/go.ts';
import { ensureNode24 } from '../support/node-24.ts';
import {
  ensureDifferentialPackages,
  ensureNotebookPackages,
  ensurePythonModule,
  ensureStackPackages,
  findPython,
  findPython310,
  findPython314,
  hasPip,
} from '../support/python.ts';
import { ensureHadoopJars, OLDER_HADOOP } from '../workloads/hadoop/jars.ts';
import { ensureAdapter, ensureSwarmClient } from '../workloads/kubernetes/install.ts';
import { ensureExamplesPython } from '../workloads/spark/differential/examples.ts';
import { ensureSpark, SPARK_3_JDK } from '../workloads/spark/distribution.ts';
import { findPostgresDirectory, UNPACKED_ROOT } from './debian.ts';
import {
  ensureCredentialHelper,
  hasStaticBusybox,
  prepareImages,
  providePlugins,
} from './docker.ts';

/** Shows that a package is present: a program on the PATH, an absolute path pattern, or a check. */
export type Evidence = string | (() => boolean);

export interface Prerequisite {
  /** Path prefixes of the test files that need it. */
  readonly suites: readonly string[];
  /** Debian packages that are installed on the host. */
  readonly packages?: Readonly<Record<string, Evidence>>;
  /** Debian packages that would start a service. They are only unpacked, below `UNPACKED_ROOT`. */
  readonly unpacked?: Readonly<Record<string, Evidence>>;
  /** Returns the remedy if something is missing that only the user can provide. */
  readonly explainMissing?: () => string | undefined;
  /**
   * A download or build that installs no system package. Repeating it must be cheap. It waits for
   * apt only if this prerequisite has `packages`.
   */
  readonly download?: readonly [description: string, run: () => Promise<unknown>];
}

const jar = (name: string) => `/usr/share/java/${name}.jar`;
const library = (name: string) => `/usr/lib/*/${name}.so.*`;
const pythonModule = (name: string) => `/usr/lib/python3/dist-packages/${name}`;
const jdk = { 'default-jdk-headless': 'javac' };
const compiler = { gcc: 'gcc', 'libc6-dev': '/usr/include/unistd.h' };
const debianVirtualenv = { 'python3-venv': '/usr/lib/python3*/ensurepip' };
const explainMissingPython = () => (findPython() ? undefined : 'install Python 3.15 or later');
const explainMissingGo = () => (findGo() ? undefined : 'install Go 1.27 or later');

const COMPOSE_SUITES = [
  'tests/chaos/',
  'tests/operations/compose.',
  'tests/services/stack/images.',
  'tests/hosts/lab/production/images.',
];
/** These run hosts in network namespaces. */
const HOST_SUITES = [
  ...['tests/hosts/', 'tests/soak/', 'tests/workloads/tools/', 'tests/workloads/hadoop/'],
  ...['tests/workloads/mpi/two-hosts.', 'tests/workloads/spark/two-hosts.'],
  'tests/workloads/training/',
];
/** These invite hosts on loopback or in Docker's networks, and so call `useLatestNats`. */
const INVITING_SUITES = [
  ...['tests/cluster/join-leave.', 'tests/cluster/leave-volumes.', 'tests/services/images/hosts.'],
  ...['disasters.', 'host-faults.', 'memory-disk.', 'rotation/', 'secrets.', 'upgrade/faults.'].map(
    (name) => `tests/operations/${name}`,
  ),
  'tests/workloads/kubernetes/guide.',
];
const JAVA_CLIENT_SUITES = [
  ...['c-client', 'java-client', 'kerberos/', 'libraries/', 'membership', 'observers'],
  ...['ours', 'recorded', 'sasl', 'support/', 'tls'],
].map((name) => `tests/zookeeper/${name}`);

const table = {
  root: {
    suites: [
      ...COMPOSE_SUITES,
      ...HOST_SUITES,
      'tests/executors/',
      'tests/limits/',
      'tests/trust/',
      'tests/operations/installation.',
      'tests/operations/unusual-hosts.',
      'tests/operations/read-only-disk.',
      'tests/operations/releases/',
      'tests/guest/',
      'tests/services/etcd/',
      'tests/services/images/',
      'tests/cluster/slurm/login.',
      'tests/cluster/lending.',
      'tests/zookeeper/accounts.',
      'tests/zookeeper/stalls.',
      'runtime/agent/wrapper/sync.',
    ],
    explainMissing: () => (process.getuid?.() === 0 ? undefined : 'run the command as root'),
  },
  'common tools': {
    suites: [''],
    packages: { curl: 'curl', git: 'git', openssl: 'openssl', procps: 'pgrep', python3: 'python3' },
  },
  archivers: {
    suites: ['runtime/agent/fetcher/'],
    packages: { bzip2: 'bzip2', 'xz-utils': 'xz', zip: 'zip' },
  },
  'other package managers': {
    suites: ['supervisor/nats/distribution-package.'],
    packages: {
      dnf: 'dnf',
      'dnf-plugins-core': pythonModule('dnf-plugins/download.py'),
      'createrepo-c': 'createrepo_c',
      rpm: 'rpmbuild',
      rpm2cpio: 'rpm2archive',
      'pacman-package-manager': 'pacman',
      makepkg: 'makepkg',
      'libarchive-tools': 'bsdtar',
    },
  },
  dig: { suites: ['runtime/proxy/dns.'], packages: { 'bind9-dnsutils': 'dig' } },
  netcat: { suites: ['tests/docs/tutorials.'], packages: { 'netcat-openbsd': 'nc' } },
  systemd: { suites: ['supervisor/boot/'], packages: { systemd: 'systemd-analyze' } },
  Chromium: {
    suites: [
      'web/',
      'tests/docs/site.',
      'tests/cluster/web-ui.',
      'tests/cluster/live-charts.',
      'tests/mesos/clients/',
      'tests/hosts/tls.',
    ],
    packages: { 'chromium-headless-shell': () => findBrowser() !== undefined },
  },
  certutil: { suites: ['tests/hosts/tls.'], packages: { ...jdk, 'libnss3-tools': 'certutil' } },
  linters: {
    suites: ['tests/architecture/languages.'],
    packages: { ...jdk, shellcheck: 'shellcheck' },
  },
  bubblewrap: { suites: ['tests/workloads/training/own-job.'], packages: { bubblewrap: 'bwrap' } },
  Docker: {
    suites: [...COMPOSE_SUITES, 'tests/executors/', 'tests/services/images/'],
    packages: {
      'busybox-static': hasStaticBusybox,
      bubblewrap: 'bwrap',
      iptables: 'iptables',
      runc: 'runc',
      'libdevmapper1.02.1': library('libdevmapper'),
    },
    unpacked: { 'docker.io': 'dockerd', containerd: 'containerd', tini: 'docker-init' },
  },
  'credential helper': {
    suites: ['tests/services/images/versions.'],
    packages: { gpg: 'gpg', 'gpg-agent': 'gpg-agent', tree: 'tree' },
    download: ["Docker's credential helper for pass", ensureCredentialHelper],
  },
  'Docker Compose': {
    suites: COMPOSE_SUITES,
    packages: { mmdebstrap: 'mmdebstrap' },
    download: ["Docker's plug-ins and the base images", prepareImages],
  },
  'image registry': {
    suites: ['tests/services/images/'],
    packages: { iproute2: 'ip' },
    unpacked: { 'docker-registry': 'docker-registry' },
    download: ["Docker's plug-ins", providePlugins],
  },
  'other engines': {
    suites: ['tests/services/images/engines/'],
    packages: {
      uidmap: 'newuidmap',
      rootlesskit: 'rootlesskit',
      slirp4netns: 'slirp4netns',
      conmon: 'conmon',
      catatonit: 'catatonit',
      libgpgme11: library('libgpgme'),
    },
    unpacked: {
      'docker.io': join(UNPACKED_ROOT, 'usr/share/docker.io/contrib/dockerd-rootless.sh'),
      podman: join(UNPACKED_ROOT, 'usr/bin/podman'),
    },
    explainMissing: () => explainMissingProgram('podman'),
    download: ['Podman 5 from conda-forge', () => ensureCondaProgram('podman')],
  },
  'latest nats-server': {
    suites: [
      ...['tests/cluster/first-start.', 'tests/cluster/guides.', 'tests/services/guide.'],
      'tests/docs/tutorials.',
      'tests/existing-nats/',
      ...HOST_SUITES,
      'tests/operations/rotation/rotation.w',
      'tests/nats-sizes.',
      'tests/python/',
    ],
    explainMissing: explainMissingGo,
    download: ['the latest nats-server and nats, built with Go', ensureLatestNats],
  },
  'nats-server for several hosts': {
    suites: INVITING_SUITES,
    explainMissing: explainMissingGo,
    download: ['the latest nats-server, built with Go', ensureLatestNatsServer],
  },
  'network tools': {
    suites: [...HOST_SUITES, 'tests/operations/releases/'],
    packages: {
      iproute2: 'ip',
      nftables: 'nft',
      'iputils-ping': 'ping',
      'vde-switch': 'vde_switch',
      'vde-wirefilter': 'wirefilter',
      faketime: 'faketime',
    },
  },
  'ext4 tools': {
    suites: [
      'tests/soak/',
      'tests/zookeeper/stalls.',
      'runtime/agent/wrapper/sync.',
      'tests/operations/read-only-disk.',
    ],
    packages: { e2fsprogs: 'mkfs.ext4' },
  },
  lab: {
    suites: ['tests/hosts/lab/'],
    packages: {
      e2fsprogs: 'mkfs.ext4',
      'libnss-extrausers': '/usr/lib/{,*/}libnss_extrausers.so.2',
      'python3-fusepy': pythonModule('fusepy.py'),
      systemd: 'systemctl',
      'openssh-client': 'ssh',
      libwrap0: library('libwrap'),
    },
    unpacked: { 'openssh-server': 'sshd' },
    // Test files must not install the package: a lab that already runs would starve npm.
    download: ["the lab's installation of mesozoo", () => packCheckout().then(installOnce)],
  },
  Apptainer: {
    suites: ['tests/hosts/lab/guides.'],
    packages: { 'busybox-static': hasStaticBusybox },
    explainMissing: () => explainMissingProgram('apptainer'),
    download: ['Apptainer from conda-forge', () => ensureCondaProgram('apptainer')],
  },
  uv: {
    suites: ['tests/hosts/lab/sources.'],
    explainMissing: () => explainMissingProgram('uv'),
    download: ['uv from conda-forge', () => ensureCondaProgram('uv')],
  },
  'Caddy and Pebble': {
    suites: [
      'tests/hosts/lab/ingress.',
      'tests/hosts/lab/production/',
      'tests/services/images/compose/production.',
    ],
    unpacked: {
      caddy: join(UNPACKED_ROOT, 'usr/bin/caddy'),
      pebble: join(UNPACKED_ROOT, 'usr/bin/pebble'),
    },
    explainMissing: () => explainMissingProgram('caddy'),
    download: ['Caddy from conda-forge', () => ensureCondaProgram('caddy')],
  },
  "the production tutorial's programs": {
    suites: ['tests/hosts/lab/production/tutorial.', 'tests/hosts/lab/production/without-root.'],
    packages: {
      gunicorn: '/usr/bin/gunicorn',
      'python3-django': pythonModule('django'),
      'python3-psycopg2': pythonModule('psycopg2'),
      'postgresql-client': 'psql',
      libxml2: library('libxml2'),
      restic: '/usr/bin/restic',
    },
    unpacked: { 'postgresql-15': () => findPostgresDirectory() !== undefined },
  },
  "the upgrade's clients": {
    suites: ['tests/hosts/lab/upgrade/'],
    packages: { 'python3-kazoo': pythonModule('kazoo') },
  },
  'shifted clocks': {
    suites: ['tests/hosts/lab/time-lapse/'],
    packages: { ...compiler, openssl: 'openssl' },
  },
  'test kernel': {
    suites: ['tests/limits/rootless-and-cgroup-v2.', 'tests/guest/'],
    packages: { 'user-mode-linux': 'linux.uml', 'busybox-static': hasStaticBusybox },
  },
  guest: {
    suites: ['tests/guest/'],
    packages: {
      ...compiler,
      mmdebstrap: 'mmdebstrap',
      e2fsprogs: 'mke2fs',
      iproute2: 'ip',
      'openssh-client': 'ssh',
    },
  },
  "ZooKeeper's clients": {
    suites: [
      ...JAVA_CLIENT_SUITES,
      'tests/services/discovery/',
      'tests/operations/migration/',
      'tests/docs/tutorials.',
    ],
    packages: {
      ...jdk,
      'libzookeeper-java': jar('zookeeper'),
      'zookeeper-bin': '/usr/lib/zookeeper/bin/cli_mt',
      'libcurator-recipes-java': jar('curator-recipes'),
      'libcurator-discovery-java': jar('curator-x-discovery'),
      'python3-kazoo': pythonModule('kazoo'),
    },
  },
  'C compiler': {
    suites: ['tests/zookeeper/libraries/disk-stall.'],
    packages: compiler,
  },
  Patroni: {
    suites: ['tests/zookeeper/libraries/patroni.'],
    packages: {
      'python3-dateutil': pythonModule('dateutil'),
      'python3-pkg-resources': pythonModule('pkg_resources'),
      'python3-psutil': pythonModule('psutil'),
      'python3-psycopg2': pythonModule('psycopg2'),
      'python3-urllib3': pythonModule('urllib3'),
      'python3-yaml': pythonModule('yaml'),
    },
    unpacked: { patroni: join(UNPACKED_ROOT, pythonModule('patroni')) },
  },
  Kerberos: {
    suites: ['tests/zookeeper/kerberos/'],
    packages: {
      'libkadm5srv-mit12': library('libkadm5srv_mit'),
      'libverto-libev1': library('libverto-libev'),
      libss2: library('libss'),
    },
    unpacked: { 'krb5-kdc': 'krb5kdc', 'krb5-admin-server': 'kadmin.local' },
  },
  Maven: {
    suites: ['tests/operations/migration/kafka.', 'tests/operations/migration/zookeeper.'],
    packages: { ...jdk, maven: 'mvn' },
  },
  Hadoop: {
    suites: ['tests/workloads/hadoop/', 'tests/workloads/tools/hdfs.'],
    packages: { ...jdk, maven: 'mvn' },
    download: ['Hadoop from Maven Central', ensureHadoopJars],
  },
  'An older Hadoop': {
    suites: ['tests/workloads/hadoop/idle-nodes.'],
    packages: { ...jdk, maven: 'mvn' },
    download: [`Hadoop ${OLDER_HADOOP} from Maven Central`, () => ensureHadoopJars(OLDER_HADOOP)],
  },
  Prometheus: {
    suites: ['tests/services/discovery/', 'tests/operations/alerts.'],
    unpacked: { prometheus: 'promtool' },
  },
  "benchmarks' peers": {
    suites: ['bench/peers.'],
    packages: { 'python3-pip': hasPip },
    explainMissing: () => explainMissingGo() ?? explainMissingProgram('nomad'),
    download: ['Nomad from conda-forge', () => ensureCondaProgram('nomad')],
  },
  Go: { suites: [], explainMissing: explainMissingGo },
  Traefik: {
    suites: ['bench/peers.', 'tests/services/discovery/'],
    explainMissing: () => explainMissingProgram('traefik'),
    download: ['Traefik from conda-forge', () => ensureCondaProgram('traefik')],
  },
  etcd: {
    suites: ['tests/services/etcd/', 'tests/workloads/kubernetes/kubernetes.'],
    packages: { iproute2: 'ip' },
    unpacked: { 'etcd-server': 'etcd', 'etcd-client': 'etcdctl' },
  },
  'Kubernetes adapter': {
    suites: ['tests/workloads/kubernetes/'],
    download: ["the Kubernetes adapter's packages from npm", ensureAdapter],
  },
  libfaketime: {
    suites: ['tests/workloads/kubernetes/adapter.'],
    packages: { libfaketime: '/usr/lib/*/faketime/libfaketimeMT.so.1' },
  },
  Kubernetes: {
    suites: ['tests/workloads/kubernetes/kubernetes.w', 'tests/workloads/kubernetes/guide.'],
    explainMissing: () => explainMissingProgram('kubectl'),
    download: ['Kubernetes from conda-forge', () => ensureCondaProgram('kubectl')],
  },
  libkv: {
    suites: ['tests/workloads/kubernetes/kubernetes.w'],
    explainMissing: explainMissingGo,
    download: ["a client of Swarm's libkv, built with Go", ensureSwarmClient],
  },
  "example stack's packages": {
    suites: [
      'tests/services/stack/stack.',
      'tests/services/stack/images.',
      'tests/guest/stack.',
      'tests/soak/',
    ],
    packages: debianVirtualenv,
    download: ['Celery, Flask and gunicorn from PyPI', ensureStackPackages],
  },
  'example stack': {
    suites: ['tests/services/stack/', 'tests/soak/'],
    packages: {
      'python3-psycopg2': pythonModule('psycopg2'),
      'redis-tools': 'redis-cli',
      libxml2: library('libxml2'),
    },
    unpacked: {
      'postgresql-15': () => findPostgresDirectory() !== undefined,
      // Its program is a link to one of redis-tools.
      'redis-server': 'redis-server',
      'redis-tools': 'redis-server',
    },
  },
  'psql and grpcio': {
    suites: ['tests/services/stack/restart.'],
    packages: { 'postgresql-client': 'psql', 'python3-grpcio': pythonModule('grpc') },
  },
  nginx: {
    suites: ['tests/services/stack/stop.'],
    unpacked: { nginx: 'nginx' },
  },
  Spark: {
    suites: ['tests/workloads/spark/', 'tests/workloads/tools/hdfs.'],
    packages: { 'openjdk-17-jdk-headless': `${SPARK_3_JDK}/bin/javac`, ...debianVirtualenv },
    explainMissing: explainMissingPython,
    download: ['Spark from PyPI', ensureSpark],
  },
  "Spark's examples": {
    suites: ['tests/workloads/spark/differential/examples.'],
    packages: debianVirtualenv,
    download: ['NumPy, pandas and PyArrow from PyPI', ensureExamplesPython],
  },
  "Slurm's clients": {
    suites: ['tests/cluster/slurm/tools.', 'tests/workloads/tools/slurm-tools.'],
    explainMissing: explainMissingPython,
    download: ['Snakemake and dask-jobqueue from PyPI', ensurePythonTools],
  },
  'Parsl and Ray': {
    suites: ['tests/workloads/tools/slurm-tools.'],
    explainMissing: () => (findPython314() ? undefined : 'install Python 3.14, as python3.14'),
  },
  submitit: {
    suites: ['tests/cluster/slurm/jobs.'],
    explainMissing: explainMissingPython,
    download: ['submitit from PyPI', ensureSubmitit],
  },
  PyTorch: {
    suites: ['tests/workloads/training/lightning.', 'tests/workloads/training/drill.'],
    explainMissing: () => explainMissingProgram('torchrun'),
    download: ['PyTorch and Lightning from conda-forge', () => ensureCondaProgram('torchrun')],
  },
  'Python module': {
    suites: [
      'tests/client/alike/',
      'tests/existing-nats/logins.',
      'tests/cluster/logins.',
      'tests/hosts/lab/upgrade/',
      'tests/operations/upgrade/logins.',
      'tests/operations/rotation/rotation.w',
    ],
    explainMissing: explainMissingPython,
    download: ['nats-py, msgpack, cloudpickle and pathspec from PyPI', ensurePythonModule],
  },
  Jupyter: {
    suites: ['tests/python/', 'tests/hosts/lab/python/', 'tests/architecture/languages.'],
    explainMissing: explainMissingPython,
    download: ['Jupyter, matplotlib, mypy and pyright from PyPI', ensureNotebookPackages],
  },
  "Python's data libraries": {
    suites: ['tests/python/differential.'],
    explainMissing: explainMissingPython,
    download: ['pandas, scikit-learn and pydantic from PyPI', ensureDifferentialPackages],
  },
  "Mesos' clients": {
    suites: ['tests/mesos/clients/'],
    packages: compiler,
    explainMissing: () =>
      explainMissingGo() ?? (findPython310() ? undefined : 'install Python 3.10, for pymesos'),
    download: [
      "Mesos' clients from npm, PyPI and Go",
      () => Promise.all([ensureNpmClients(), ensureMesosGo(), ensurePymesos(), ensureNode24()]),
    ],
  },
  MPICH: {
    suites: ['tests/workloads/mpi/'],
    packages: { gcc: 'gcc', mpich: 'mpiexec.mpich', 'libmpich-dev': '/usr/include/*/mpich/mpi.h' },
  },
  'Open MPI': {
    suites: ['tests/workloads/mpi/'],
    packages: {
      'openmpi-bin': 'mpirun.openmpi',
      'libopenmpi-dev': '/usr/lib/*/openmpi/include/mpi.h',
      'libpmix-dev': '/usr/lib/*/pmix2/include/pmix.h',
    },
  },
  'other MPI libraries': {
    suites: ['tests/workloads/mpi/one-host.', 'tests/workloads/mpi/two-hosts.'],
    packages: { 'libpmi2-0-dev': '/usr/lib/*/libpmi2.so' },
    explainMissing: () => explainMissingPython() ?? explainMissingProgram('mpirun'),
    download: ['Open MPI 5 from conda-forge', () => ensureCondaProgram('mpirun')],
  },
  'npm package': {
    suites: [
      ...HOST_SUITES,
      'tests/client/package.',
      'tests/client/results.',
      'tests/cluster/join-leave.',
      'tests/cluster/leave-volumes.',
      'tests/operations/',
    ],
    download: ["mesozoo's own npm package", () => buildArchives(getArchivesDirectory(''))],
  },
  'previous release': {
    suites: ['by-hand.', 'drill.', 'older-node.'].map((name) => `tests/operations/upgrade/${name}`),
    packages: { git: 'git' },
    download: ["mesozoo's previous release", () => buildEarlierRelease(PREVIOUS_RELEASE)],
  },
  /** Only where user-mode-linux does not run. */
  QEMU: { suites: [], packages: { 'qemu-system-x86': 'qemu-system-x86_64' } },
  rsync: {
    suites: [],
    packages: {
      'openssh-client': 'ssh',
      libwrap0: library('libwrap'),
      rsync: 'rsync',
      time: '/usr/bin/time',
    },
    unpacked: { 'openssh-server': 'sshd' },
  },
  'load generators': { suites: [], packages: { 'golang-go': 'go', wrk: 'wrk' } },
} satisfies Record<string, Prerequisite>;

export type PrerequisiteName = keyof typeof table;
export const prerequisites: Readonly<Record<PrerequisiteName, Prerequisite>> = table;

/** `file` is relative to the repository's root. */
export function listPrerequisites(file: string): PrerequisiteName[] {
  return (Object.keys(table) as PrerequisiteName[]).filter((name) =>
    prerequisites[name].suites.some((prefix) => file.startsWith(prefix)),
  );
}
