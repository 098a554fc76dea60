import { defineConfig } from 'vitest/config';
import { disableFastApiCalls } from './runtime/process/v8-flags.ts';
import { WORKER_FLAGS } from './simulation/core/worker-flags.ts';

// For Vitest's own process, which loads this file.
disableFastApiCalls();

const exclude = ['**/node_modules/**', '.mesozoo/**'];
const slow = '**/*.slow.test.ts';
const integration = '**/*.integration.test.ts';
const system = '**/*.system.test.ts';
const guest = '**/*.guest.test.ts';
const workload = '**/*.workload.test.ts';
const setupFiles = ['tests/prerequisites/check-file.ts'];
/**
 * Node imports the files itself, which takes a fifth less cpu time than Vite's module runner. A
 * module's exports can then be replaced only with `vi.mock`, which needs `nodeLoader`.
 */
const nativeImports = { viteModuleRunner: false };
/** Sharing a process, and the code that V8 has compiled, more than halves the run time. */
const sharedProcess = { isolate: false, experimental: { ...nativeImports, nodeLoader: false } };
/** These mock a module or change the limits, so each needs its own process. */
const isolatedSlow = [
  'actors/master/frameworks/misbehaving.slow.test.ts',
  'simulation/idle.slow.test.ts',
  'tests/rights/shares.slow.test.ts',
];
/** These mock a module, change the environment, or depend on the state of their process. */
const isolatedIntegration = [
  `{actors,runtime/agent,runtime/proxy,runtime/storage,supervisor}/${integration}`,
];
/** These use tests/cluster/shared-cluster.ts, whose cluster lasts as long as their process. */
const sharedCluster = [
  'tests/cluster/{attach,exec,reruns,schedules,sources}.system.test.ts',
  'tests/client/{documents,functions,results,workflows}.system.test.ts',
  'tests/mesos/agent/real.system.test.ts',
];
/** The long form of a campaign computes for many minutes. */
const slowTimeouts = { testTimeout: 1_800_000, hookTimeout: 1_800_000 };

/** A test file's name selects its tier. CONTRIBUTING.md says which tests belong in each. */
export default defineConfig({
  test: {
    // Commands print local times, so tests fix the time zone. Test clients connect without
    // credentials, except in the tests of guides and logins. With a raised priority, a cluster
    // would starve the tests. A downloaded nats-server would replace the one of
    // all later tests, so the mirror has a port that `fetch` refuses. Python's packages are installed
    // without bytecode, and a host that forbids writing it would compile them at every start.
    env: {
      TZ: 'UTC',
      MESOZOO_ANONYMOUS: 'on',
      MESOZOO_CPU_PRIORITY: '0',
      MESOZOO_NATS_RELEASES: 'http://127.0.0.1:1',
      PYTHONDONTWRITEBYTECODE: '',
    },
    execArgv: WORKER_FLAGS,
    setupFiles: ['tests/support/file-times.ts', 'tests/support/property-seed.ts'],
    // These timeouts catch hangs. They are generous, so that a slow host does not fail a test.
    expect: { poll: { timeout: 30_000 } },
    testTimeout: 60_000,
    hookTimeout: 60_000,
    projects: [
      {
        extends: true,
        test: {
          name: 'quick',
          include: ['**/*.test.ts'],
          exclude: [...exclude, slow, integration, system, guest, workload],
          ...sharedProcess,
        },
      },
      {
        extends: true,
        test: {
          name: 'slow',
          include: [slow],
          exclude: [...exclude, ...isolatedSlow],
          ...slowTimeouts,
          ...sharedProcess,
        },
      },
      {
        extends: true,
        test: {
          name: 'slow-isolated',
          include: isolatedSlow,
          ...slowTimeouts,
          experimental: nativeImports,
        },
      },
      {
        extends: true,
        test: {
          name: 'integration',
          include: [integration],
          exclude: [...exclude, ...isolatedIntegration],
          ...sharedProcess,
        },
      },
      {
        extends: true,
        test: {
          name: 'integration-isolated',
          include: isolatedIntegration,
          experimental: nativeImports,
        },
      },
      {
        extends: true,
        test: {
          name: 'system',
          include: [system],
          exclude: [...exclude, ...sharedCluster],
          setupFiles,
        },
      },
      {
        extends: true,
        test: { name: 'system-shared', include: sharedCluster, setupFiles, ...sharedProcess },
      },
      {
        extends: true,
        test: {
          name: 'guest',
          include: [guest],
          exclude,
          setupFiles,
          // The guest has one emulated cpu, and a case may boot it several times.
          fileParallelism: false,
          expect: { poll: { timeout: 300_000, interval: 2000 } },
          testTimeout: 1_200_000,
          hookTimeout: 1_800_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'workload',
          include: [workload],
          exclude,
          setupFiles,
          // One file can fill a small host, and its hooks install large programs such as Spark.
          fileParallelism: false,
          testTimeout: 600_000,
          hookTimeout: 1_800_000,
        },
      },
    ],
  },
});
