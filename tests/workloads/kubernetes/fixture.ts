/** A cluster for one test file, and adapters on it. */
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, onTestFinished } from 'vitest';
import { startCluster, type TestCluster } from '../../cluster/harness.ts';
import { connectEtcd } from './etcd-client.ts';
import { type AdapterOptions, killPrograms, startAdapter } from './programs.ts';

export type Fixture = ReturnType<typeof useCluster>;

/** Programs are killed after each test. */
export function useCluster(options: Parameters<typeof startCluster>[0] = {}) {
  let cluster: TestCluster;
  beforeAll(async () => {
    cluster = await startCluster({ masters: 1, agents: 0, ...options });
  }, 120_000);
  afterEach(killPrograms);
  afterAll(() => cluster.stop());

  /** Adapters with the same `root` share their data. */
  function describeAdapter(root: string, name: string): AdapterOptions {
    const { directory, natsUrl } = cluster;
    return { directory, natsUrl, socket: `${root}-${name}.sock`, args: ['--root', `/${root}`] };
  }

  async function openAdapter(
    root: string,
    name: string,
    { longs, ...overrides }: Partial<AdapterOptions> & { longs?: typeof String } = {},
  ) {
    const settings = { ...describeAdapter(root, name), ...overrides };
    const socket = join(settings.directory, settings.socket);
    const program = await startAdapter(settings);
    const client = connectEtcd(`unix:${socket}`, longs);
    onTestFinished(client.close);
    const adapter = {
      ...client,
      socket,
      program,
      /** Uses SIGKILL. */
      async restart() {
        await adapter.program.kill();
        adapter.program = await startAdapter(settings);
      },
    };
    return adapter;
  }

  async function killLeadingCoord(meanwhile: () => Promise<unknown>) {
    const leader = await cluster.leadingCoord();
    await cluster.kill(leader);
    await meanwhile();
    cluster.start(leader);
    while ((await cluster.coordStates()).filter(({ isServing }) => isServing).length < 3);
  }

  return { getCluster: () => cluster, describeAdapter, openAdapter, killLeadingCoord };
}
