/**
 * What it costs that a request has an owner: the same load from a user, who has his right through a group, and from
 * `local`, of whom nothing is asked. They take turns on one cluster, and each goes first in every second round.
 */
import type { Login } from '../../protocol/auth/logins.ts';
import { startCluster } from '../../tests/cluster/harness.ts';
import { connectLoad, taskLoad } from '../load/task-load.ts';
import { ask } from '../load/znode-load.ts';
import type { Figure } from '../report.ts';

/** Of each in one round: short ones, since a machine is not equally quick for long. */
const TURNS = 8;
const OUTSTANDING = 256;

type Load = (login: Login | undefined, count: number) => Promise<unknown>;

export async function measureOwners(options: { rounds: number; tasks: number }): Promise<Figure[]> {
  const cluster = await startCluster({ executor: 'noop', auth: true });
  const { login } = await cluster.connectAs('ada');
  const where = { url: cluster.natsUrl, cluster: 'mz' };
  const local = await connectLoad(where);
  for (const [name, request] of [
    ['add', { name: 'ada', groups: ['lab'] }],
    ['grant', { to: '@lab', right: 'submit', role: 'default' }],
    ['revoke', { to: '@everybody', right: 'submit' }],
  ] as const)
    await ask(local.connection, local.subjects.user(name), request, 10_000);
  await local.connection.close();

  const compare = async (what: string, count: number, load: Load): Promise<Figure[]> => {
    const each = Math.ceil(count / TURNS);
    const rates: { user: number; local: number }[] = [];
    // The first round warms up.
    for (let round = 0; round <= options.rounds; round++) {
      const ms = { user: 0, local: 0 };
      for (let turn = 0; turn < 2 * TURNS; turn++) {
        const who = (turn + (turn >> 1) + round) % 2 === 0 ? 'user' : 'local';
        const beganMs = performance.now();
        await load(who === 'user' ? login : undefined, each);
        ms[who] += performance.now() - beganMs;
      }
      const perSecond = (tookMs: number) => (1000 * each * TURNS) / tookMs;
      if (round > 0) rates.push({ user: perSecond(ms.user), local: perSecond(ms.local) });
    }
    return [
      { what: `${what}, of a user`, values: rates.map(({ user }) => user), unit: '/s' },
      {
        what: `${what}: a user's rate to that of local`,
        values: rates.map((rate) => rate.user / rate.local),
        unit: '',
        goal: { atLeast: 0.98 },
      },
    ];
  };
  const figures = [
    ...(await compare('task.get', 4 * options.tasks, (login, count) =>
      getLoad({ ...where, login }, count),
    )),
    ...(await compare('tasks, submission to final state', options.tasks, (login, tasks) =>
      taskLoad({ ...where, login, tasks, outstanding: OUTSTANDING }),
    )),
  ];
  await cluster.stop();
  return figures;
}

async function getLoad(where: Parameters<typeof connectLoad>[0], count: number): Promise<void> {
  const { connection, subjects } = await connectLoad(where);
  const held = { name: 'bench', command: 'true', held: true, idempotencyKey: 'bench' };
  const { taskId } = await ask(connection, subjects.task('submit'), held, 10_000);
  let left = count;
  const oneAfterAnother = async () => {
    while (left-- > 0) await ask(connection, subjects.task('get'), { taskId }, 10_000);
  };
  await Promise.all(Array.from({ length: OUTSTANDING }, oneAfterAnother));
  await connection.close();
}
