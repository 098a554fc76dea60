/**
 * Measures authorization overhead: runs the same load as a user who is authorized through a group,
 * and as `local`, which is not checked. The two alternate on one cluster, and swap order each
 * round.
 */
import type { Login } from '#protocol/auth/logins.ts';
import { startCluster } from '#tests/cluster/harness.ts';
import { connectLoad, runTaskLoad } from '../load/task-load.ts';
import { sendRequest } from '../load/znode-load.ts';
import type { Figure } from '../report.ts';

/** Turns per caller and round. Turns are short because the host's speed varies over time. */
const TURNS = 8;
const OUTSTANDING = 256;

type Load = (login: Login | undefined, count: number) => Promise<unknown>;

export async function measureOwners(options: { rounds: number; tasks: number }): Promise<Figure[]> {
  const cluster = await startCluster({ executor: 'noop', auth: true });
  const { login } = await cluster.connectAs('ada');
  const target = { url: cluster.natsUrl, cluster: 'mz' };
  const local = await connectLoad(target);
  for (const [name, request] of [
    ['add', { name: 'ada', groups: ['lab'] }],
    ['grant', { to: '@lab', right: 'submit', role: 'default' }],
    ['revoke', { to: '@everybody', right: 'submit' }],
  ] as const)
    await sendRequest(local.connection, local.subjects.endpoint(`user.${name}`), request, 10_000);
  await local.connection.close();

  const compare = async (what: string, count: number, load: Load): Promise<Figure[]> => {
    const each = Math.ceil(count / TURNS);
    const rates: { user: number; local: number }[] = [];
    // The first round warms up.
    for (let round = 0; round <= options.rounds; round++) {
      const ms = { user: 0, local: 0 };
      for (let turn = 0; turn < 2 * TURNS; turn++) {
        const caller = (turn + (turn >> 1) + round) % 2 === 0 ? 'user' : 'local';
        const startMs = performance.now();
        await load(caller === 'user' ? login : undefined, each);
        ms[caller] += performance.now() - startMs;
      }
      const perSecond = (elapsedMs: number) => (1000 * each * TURNS) / elapsedMs;
      if (round > 0) rates.push({ user: perSecond(ms.user), local: perSecond(ms.local) });
    }
    return [
      { what: `${what}, as a user`, values: rates.map(({ user }) => user), unit: '/s' },
      {
        what: `${what}: user's rate relative to local`,
        values: rates.map((rate) => rate.user / rate.local),
        unit: '',
        goal: { atLeast: 0.98 },
      },
    ];
  };
  const figures = [
    ...(await compare('task.get', 4 * options.tasks, (login, count) =>
      runGetLoad({ ...target, login }, count),
    )),
    ...(await compare('tasks, submission to final state', options.tasks, (login, tasks) =>
      runTaskLoad({ ...target, login, tasks, outstanding: OUTSTANDING }),
    )),
  ];
  await cluster.stop();
  return figures;
}

async function runGetLoad(target: Parameters<typeof connectLoad>[0], count: number): Promise<void> {
  const { connection, subjects } = await connectLoad(target);
  const held = { name: 'bench', command: 'true', held: true, idempotencyKey: 'bench' };
  const { taskId } = await sendRequest(connection, subjects.endpoint('task.submit'), held, 10_000);
  let remaining = count;
  const runWorker = async () => {
    while (remaining-- > 0)
      await sendRequest(connection, subjects.endpoint('task.get'), { taskId }, 10_000);
  };
  await Promise.all(Array.from({ length: OUTSTANDING }, runWorker));
  await connection.close();
}
