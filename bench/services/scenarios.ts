/** The scenarios. They run in this order on one cluster, and each begins with three instances. */
import assert from 'node:assert/strict';
import { pause } from '#tests/cluster/harness.ts';
import { type Contender, type Release, waitFor } from './contender.ts';
import { SteadyClient } from './steady-client.ts';

export interface Sample {
  readonly what: string;
  readonly value: number;
  readonly unit: string;
  /** `none`: zero in every round. A ratio is ours divided by theirs, as the median of the rounds. */
  readonly target?: 'none' | { readonly ratioMax: number };
  /** For the progress output. */
  readonly detail?: string;
}

/** `release` is the deployed release. A scenario that changes the version updates it. */
type Scenario = (contender: Contender, state: { release: Release }) => Promise<Sample[]>;

const COUNT = 3;
export const firstRelease: Release = {
  version: 'v1',
  count: COUNT,
  parallelism: 1,
  deadlineSeconds: 300,
};
/** Failures are still counted for this long after a change has ended. */
const TAIL_MS = 1000;

export const scenarios: Readonly<Record<string, Scenario>> = {
  update(contender, state) {
    state.release = { ...state.release, version: 'v2' };
    return measureChange(contender, 'rolling update', { failures: 'none' }, (client) =>
      rollOut(contender, client, state.release),
    );
  },

  bad: (contender, { release }) =>
    measureChange(contender, 'bad version', { failures: 'none' }, async () => {
      const bad = { ...release, version: 'bad', deadlineSeconds: 5 };
      assert(await contender.deploy(bad), 'the bad version was deployed successfully');
    }),

  config: (contender) =>
    measureChange(contender, 'configuration change', { failures: 'none' }, async (client) => {
      await contender.setGreeting('changed');
      await client.waitForBackends(COUNT, ({ greeting }) => greeting === 'changed');
    }),

  async drain(contender) {
    const agentId = await chooseAgent(contender);
    const samples = await measureChange(
      contender,
      'drain',
      { failures: 'none' },
      async (client) => {
        await contender.setDraining(agentId, true);
        await waitForMove(contender, client, agentId);
      },
    );
    await contender.setDraining(agentId, false);
    return samples;
  },

  async instance(contender) {
    const name = 'kill -9 of an instance';
    let value = Number.NaN;
    const samples = await measureChange(contender, name, {}, async (client) => {
      const [victim] = await client.waitForBackends(COUNT);
      const killedMs = performance.now();
      process.kill(victim!.pid, 'SIGKILL');
      await waitFor('deregistration', async () => (await contender.countDiscovered()) < COUNT, 1);
      value = performance.now() - killedMs;
      await client.waitForBackends(COUNT + 1);
    });
    const target = { ratioMax: 1.25 };
    return [...samples, { what: `${name}: out of discovery`, value, unit: 'ms', target }];
  },

  async agent(contender) {
    const agentId = await chooseAgent(contender);
    let restart!: () => Promise<void>;
    const samples = await measureChange(contender, 'kill -9 of an agent', {}, async (client) => {
      restart = await contender.killAgent(agentId);
      await waitForMove(contender, client, agentId);
    });
    await restart();
    return samples;
  },

  async rollout(contender, state) {
    const large = { ...state.release, count: 50, parallelism: 10 };
    assert.ifError(await contender.deploy(large));
    const targets = { failures: 'none', duration: { ratioMax: 0.5 } } as const;
    const samples = await measureChange(contender, 'rollout of 50', targets, (client) =>
      rollOut(contender, client, { ...large, version: 'v3' }),
    );
    state.release = { ...state.release, version: 'v3' };
    assert.ifError(await contender.deploy(state.release));
    return samples;
  },

  /** A fourth instance shows that the control plane and the proxy's updates work again. */
  leader: (contender, { release }) =>
    measureChange(contender, 'kill -9 of the leader', { failures: 'none' }, async (client) => {
      await contender.killLeader();
      await rollOut(contender, client, { ...release, count: COUNT + 1 });
    }),
};

/** Waits until exactly three instances run and are discovered, and the proxy has a route. */
export async function waitUntilSettled(contender: Contender): Promise<void> {
  await waitFor(
    `${COUNT} instances`,
    async () =>
      (await contender.listPlacements()).length === COUNT &&
      (await contender.countDiscovered()) === COUNT &&
      (await fetch(contender.proxyUrl, { method: 'HEAD' })).ok,
  );
}

/** Runs `change` under a steady client. Returns its duration and the number of failed requests. */
async function measureChange(
  contender: Contender,
  name: string,
  targets: Partial<Record<'failures' | 'duration', Sample['target']>>,
  change: (client: SteadyClient) => Promise<void>,
): Promise<Sample[]> {
  const client = new SteadyClient(contender.proxyUrl);
  let seconds: number;
  try {
    await client.waitForBackends(COUNT);
    const startedMs = performance.now();
    await change(client);
    seconds = (performance.now() - startedMs) / 1000;
    await pause(TAIL_MS);
  } finally {
    await client.stop();
  }
  const { failures, sent } = client;
  return [
    { what: `${name}: duration`, value: seconds, unit: 's', target: targets.duration },
    {
      what: `${name}: failed`,
      value: failures.length,
      unit: 'requests',
      target: targets.failures,
      detail: [`of ${sent}`, ...new Set(failures)].join('; '),
    },
  ];
}

async function rollOut(contender: Contender, client: SteadyClient, release: Release) {
  assert.ifError(await contender.deploy(release));
  await client.waitForBackends(release.count, ({ version }) => version === release.version);
}

/** Returns the agent with the fewest instances but at least one, so that both systems move one. */
async function chooseAgent(contender: Contender): Promise<string> {
  const byAgent = Map.groupBy(await contender.listPlacements(), (agentId) => agentId);
  return [...byAgent].sort(([, a], [, b]) => a.length - b.length)[0]![0];
}

async function waitForMove(contender: Contender, client: SteadyClient, agentId: string) {
  await client.waitForBackends(COUNT + 1);
  await waitFor(`the instances to leave agent ${agentId}`, async () => {
    const placements = await contender.listPlacements();
    return placements.length === COUNT && !placements.includes(agentId);
  });
}
