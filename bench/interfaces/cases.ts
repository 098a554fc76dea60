/**
 * The cases of `npm run bench -- interfaces`. Those of a scenario run in order on one cluster. A case
 * fails unless it has done its work for every item.
 */
import assert from 'node:assert/strict';
import { byAgent, isFinal, subscribe, taskInfo } from '#runtime/framework.ts';
import { waitFor } from '../scale/measured-cluster.ts';
import {
  assertFinished,
  assertListed,
  type Call,
  command,
  javascript,
  NAME,
  nats,
  python,
  requests,
  type Scenario,
  slurm,
  web,
} from './case.ts';
import { forEachPipelined, type Unit } from './floors.ts';
import type { Inputs } from './inputs.ts';
import { projectScenarios } from './project-cases.ts';

const job = (name: string, unit: Unit, graph?: 'chain' | 'sparse' | 'stages') =>
  command(name, unit, 'mesozoo submit -f input.json | rows .', (inputs) =>
    inputs.drawJob(graph && inputs[graph]),
  );

const drawTasks = (inputs: Inputs) => inputs.names.map((name) => inputs.drawTask(name));

const runFramework: Call = async ({ url }, inputs) => {
  const framework = await subscribe({ nats: url, info: { name: 'bench' } });
  const waiting = drawTasks(inputs);
  const ends = new Map<string, { state: string }>();
  await framework.run({
    async offers(offers) {
      for (const on of byAgent(offers)) {
        const tasks = [];
        while (waiting.length > 0) {
          const resources = on.allocate(waiting.at(-1)!.resources);
          if (resources === undefined) break;
          const { name: id, command } = waiting.pop()!;
          tasks.push(taskInfo({ id, on, resources, command }));
        }
        await framework.launch(on.offers, tasks, { refuse_seconds: 0 });
      }
    },
    async update(status) {
      if (isFinal(status.state)) ends.set(status.task_id.value, status);
      if (ends.size === inputs.names.length) await framework.teardown();
    },
  });
  assertFinished([...ends.values()], inputs);
};

export const scenarios: Readonly<Record<string, Scenario>> = {
  run: {
    size: 100,
    isIndependent: true,
    cases: [
      command(
        'submit --array',
        'process',
        'mesozoo submit -c 0.25 --array 1-$n -- echo x | rows x',
      ),
      command('logs of an array', 'row', 'mesozoo logs 1 | rows x'),
      python('results of an array', 'row', 'assert len(client.results(1)) == n'),
      javascript('events since the oldest', 'row', ({ client }, inputs) =>
        assertListed(client.events({ after: 'oldest' }), inputs),
      ),
      job('job of independent tasks', 'process'),
      job('job as a chain', 'serial process', 'chain'),
      job('job as a random graph', 'process', 'sparse'),
      job('job of ten stages', 'process', 'stages'),
      nats('task.submit, task.wait', 'process', async ({ ask }, inputs) => {
        const replies = await forEachPipelined(drawTasks(inputs), (task) =>
          ask('task.submit', task),
        );
        const taskIds = replies.map(({ taskId }) => taskId);
        const { tasks } = await ask('task.wait', { taskIds, timeoutSeconds: 600 });
        assertFinished(tasks as { state: string }[], inputs);
      }),
      javascript('submit, wait, output', 'process', ({ client }, inputs) =>
        forEachPipelined(drawTasks(inputs), async (request) => {
          const task = await client.wait(await client.submit(request));
          assert.equal(`echo ${await client.output(task)}`, `${request.command}\n`);
        }),
      ),
      javascript('framework', 'process', runFramework),
      python(
        'submit one at a time, wait',
        'serial process',
        `ends = client.wait(*[client.submit(**task) for task in inputs])
assert [end["state"] for end in ends] == n * ["TASK_FINISHED"]`,
        drawTasks,
      ),
      slurm(
        'sbatch --array --wait',
        'process',
        'sbatch --wait --array 1-$n -o out-%a --wrap "echo x"; cat out-* | rows x',
      ),
    ],
  },
  commands: {
    size: 3,
    isIndependent: true,
    cases: [
      command(
        'submit',
        'command',
        'for i in $(seq $n); do mesozoo submit -- echo x; done | rows x',
      ),
      slurm(
        'sbatch',
        'command',
        'for i in $(seq $n); do sbatch --wrap true; done | rows Submitted',
      ),
      slurm('srun', 'command', 'for i in $(seq $n); do srun echo x; done | rows x'),
      slurm(
        'steps of a job',
        'command',
        `sbatch --wait -o out --wrap 'for i in $(seq $n); do srun echo x; done'; rows x <out`,
      ),
    ],
  },
  queue: {
    size: 1000,
    cases: [
      command(
        'submit of a held job',
        'write',
        'mesozoo submit -d -f input.json | rows .',
        (inputs) => inputs.drawJob(undefined, { held: true }),
      ),
      command('ps', 'row', `mesozoo ps | rows '${NAME}'`),
      command('ps --json', 'row', `mesozoo ps --json | grep -o '${NAME}' | rows .`),
      command('status', 'nothing', 'mesozoo status || test $? = 4'),
      command('explain', 'nothing', 'mesozoo explain $n'),
      slurm('squeue', 'row', "squeue | rows ' PD '"),
      slurm('scontrol show job', 'row', 'scontrol show job | rows JobId='),
      slurm('sinfo', 'nothing', 'sinfo'),
      javascript('list', 'row', ({ client }, inputs) => assertListed(client.list(), inputs)),
      python('tasks', 'row', 'assert len(list(client.tasks())) == n'),
      web('tasks'),
      command('change --all', 'write', 'mesozoo change --all -y --cpus 1000'),
      command('release --all', 'write', 'mesozoo release --all -y'),
      slurm('squeue, pending', 'row', "squeue | rows ' PD '"),
      slurm('sprio', 'row', 'sprio | rows .'),
      command('kill --all', 'write', 'mesozoo kill --all -y'),
      command('ps --all', 'row', `mesozoo ps --all | rows '${NAME}'`),
      command('usage', 'nothing', 'mesozoo usage'),
      slurm('sacct', 'row', 'sacct | rows CANCELLED'),
      // One request retries at most 5,000 tasks.
      command(
        'retry, in halves',
        'write',
        'for ids in 1-$((n / 2)) $((n / 2 + 1))-$n; do mesozoo retry -y --search id:$ids; done',
      ),
      slurm('scancel', 'write', 'scancel --me; test -z "$(squeue -h)"'),
    ],
  },
  stages: {
    size: 500,
    cases: [
      command(
        'submit of ten held stages',
        'write',
        'mesozoo submit -d -f input.json | rows .',
        (inputs) => inputs.drawJob(inputs.stages, { held: true }),
      ),
      command('ps', 'row', `mesozoo ps | rows '${NAME}'`),
      slurm('squeue', 'row', "squeue | rows ' PD '"),
      command('kill --all', 'write', 'mesozoo kill --all -y'),
    ],
  },
  objects: {
    size: 90,
    isIndependent: true,
    cases: [
      requests('config.set', (key, inputs) => ({ key, value: inputs.drawText() })),
      command('config ls', 'row', `mesozoo config ls | rows '${NAME}'`),
      requests('cron.add', (name, inputs) => ({
        schedule: inputs.drawCron(),
        timeZone: 'Europe/Berlin',
        task: inputs.drawTask(name),
      })),
      command('cron ls', 'row', `mesozoo cron ls | rows '${NAME}'`),
      web('schedules'),
      requests('role.set', (role) => ({ role, weight: role.length })),
      command('role ls', 'row', `mesozoo role ls | rows '${NAME}'`),
      web('roles'),
      // These come last, because each service costs cpu time for as long as it exists.
      requests('service.apply', (name, inputs) => ({ name, ...inputs.drawService(0) })),
      command('service ls', 'row', `mesozoo service ls | rows '${NAME}'`),
      web('services'),
    ],
  },
  accounts: {
    size: 12,
    isIndependent: true,
    cases: [
      requests('user.add', (name) => ({ name, account: 'nobody' })),
      command('user ls', 'row', `mesozoo user ls | rows '${NAME}'`),
      command('audit', 'row', 'mesozoo audit --last $n | rows user.add'),
      requests('secret.set', (name, inputs) => ({ name, value: inputs.drawText() })),
      command('secret ls', 'row', `mesozoo secret ls | rows '${NAME}'`),
      requests('volume.create', (name) => ({ name, sizeMiB: 1 })),
      command('volume ls', 'row', `mesozoo volume ls | rows '${NAME}'`),
      web('volumes'),
    ],
  },
  service: {
    size: 10,
    cases: [
      command('service apply', 'process', 'mesozoo service apply input.json', (inputs) => ({
        name: 'web',
        ...inputs.drawService(inputs.names.length),
      })),
      command('service status', 'row', 'mesozoo service status web | rows .'),
      command(
        'service logs, of at most 32',
        'row',
        'n=$((n > 32 ? 32 : n)); mesozoo service logs web | rows ready',
      ),
      command('stats', 'row', 'mesozoo stats | rows web'),
      command('service restart', 'process', 'mesozoo service restart web'),
      command('service rm', 'write', 'mesozoo service rm web'),
      command(
        'apply of an application',
        'process',
        'mesozoo service apply input.json',
        (inputs) => ({
          name: 'shop',
          services: Object.fromEntries(
            inputs
              .drawJob(inputs.sparse)
              .tasks.map(({ name, dependsOn }) => [name, { ...inputs.drawService(1), dependsOn }]),
          ),
        }),
      ),
    ],
  },
  znodes: {
    size: 1000,
    cases: [
      javascript('create', 'write', async ({ session }, inputs) => {
        await session.request('create', { path: '/app' });
        await forEachPipelined(inputs.names, (name) =>
          session.request('create', { path: `/app/${name}`, data: inputs.drawText() }),
        );
      }),
      requests('znode.set', (name, inputs) => ({ path: `/app/${name}`, data: inputs.drawText() })),
      command('zk ls', 'row', `mesozoo zk ls /app | grep -o '${NAME}' | rows .`),
      javascript('cachedTree', 'row', async ({ recipes }, { names }) => {
        let count = 0;
        const tree = await recipes.cachedTree({ path: '/app' }, () => count++);
        await waitFor('all znodes', () => count > names.length);
        tree.stop();
      }),
      web('znodes//app'),
      command(
        'backup save',
        'row',
        'mesozoo backup save --data data --secrets-kept-elsewhere backup',
      ),
      command('zk delete -r', 'write', 'mesozoo zk delete -r /app'),
    ],
  },
  recipes: {
    size: 100,
    isIndependent: true,
    cases: [
      javascript('lock with contenders', 'serial write', ({ recipes }, { names }) =>
        forEachPipelined(names, async () => (await recipes.lock('/lock').acquire()).release()),
      ),
      javascript('queue', 'serial write', async ({ recipes }, { names }) => {
        const queue = recipes.queue('/queue');
        await forEachPipelined(names, (name) => queue.put(name));
        for (const name of names) assert.equal(Buffer.from(await queue.take()).toString(), name);
      }),
      javascript('counter', 'serial write', async ({ recipes }, { names }) => {
        const counter = recipes.counter('/counter');
        await forEachPipelined(names, () => counter.add(1), 4);
        assert.equal(await counter.get(), names.length);
      }),
    ],
  },
  ...projectScenarios,
};
