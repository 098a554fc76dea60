/** The cases in which a user sends a project: sources, calls of functions, and workflows. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { writeProject } from '../sources/project.ts';
import {
  assertFinished,
  assertListed,
  command,
  javascript,
  NAME,
  nats,
  python,
  requests,
  type Scenario,
  web,
} from './case.ts';
import type { Clients } from './clients.ts';
import { forEachPipelined } from './floors.ts';
import type { Inputs } from './inputs.ts';

const WORKER = {
  name: 'worker',
  source: join(import.meta.dirname, 'project'),
  functions: ['functions.ts'],
};
const LIST_FILES = 'find src -type f';

const deployWorker = (clients: Clients) =>
  clients.shell('mesozoo service apply input.json', WORKER);

const drawCalls = (inputs: Inputs) =>
  inputs.names.map((name) => ({ name, function: 'echo', input: inputs.drawText() }));

/** Each case has a project of its own, so that the cluster has none of its files. */
async function writeProjects({ directory, inputs }: Clients): Promise<void> {
  for (const name of ['command', 'javascript', 'python', 'service'])
    writeProject(join(directory, name), inputs.names.length);
}

const sources: Scenario = {
  size: 200,
  prepare: writeProjects,
  cases: [
    command(
      'submit --source',
      'file',
      `mesozoo submit --source command -- ${LIST_FILES} | rows src`,
    ),
    command(
      'submit --source, after an edit',
      'file',
      `echo edit >command/edit; mesozoo submit --source command -- ${LIST_FILES} | rows src`,
    ),
    command(
      'submit --get',
      'file',
      'mesozoo submit --source command --get out -- cp -r src out; find out -type f | rows out',
    ),
    javascript('submit with a source', 'file', async ({ client, directory }, { names }) => {
      const request = { name: 'list', source: join(directory, 'javascript'), command: LIST_FILES };
      const task = await client.wait(await client.submit(request));
      assert.equal(`${await client.output(task)}`.trim().split('\n').length, names.length);
    }),
    python(
      'submit with a source',
      'file',
      `task = client.submit(name="list", source="python", command="${LIST_FILES}")
client.wait(task)
assert client.output(task).count(b"src/") == n`,
    ),
    command(
      'service apply with a source',
      'file',
      'mesozoo service apply input.json',
      (inputs) => ({
        name: 'web',
        source: 'service',
        ...inputs.drawService(1),
      }),
    ),
  ],
};

const functions: Scenario = {
  size: 1000,
  isIndependent: true,
  prepare: deployWorker,
  cases: [
    javascript('call, result', 'write', ({ client }, inputs) =>
      forEachPipelined(drawCalls(inputs), async ({ input }) =>
        assert.equal(await client.result(await client.call('echo', input)), input),
      ),
    ),
    command('ps --function', 'row', 'mesozoo ps --all --function echo | rows echo'),
    javascript('list', 'row', ({ client }, inputs) =>
      assertListed(client.list({ function: 'echo' }), inputs),
    ),
    web('tasks?q=function:echo', /echo/),
    nats('task.submit, task.wait', 'write', async ({ ask }, inputs) => {
      const replies = await forEachPipelined(drawCalls(inputs), (call) => ask('task.submit', call));
      const ends = await forEachPipelined(replies, async ({ taskId }) => {
        const { tasks } = await ask('task.wait', { taskIds: [taskId], timeoutSeconds: 600 });
        return tasks as { state: string }[];
      });
      assertFinished(ends.flat(), inputs);
    }),
    command('job of calls', 'write', 'mesozoo submit -f input.json | rows .', (inputs) => ({
      tasks: drawCalls(inputs),
    })),
    python(
      'request one at a time, wait',
      'serial write',
      `ends = client.wait(*[client.request("task.submit", call)["taskId"] for call in inputs])
assert [end["result"] for end in ends] == [call["input"] for call in inputs]`,
      drawCalls,
    ),
  ],
};

const workflows: Scenario = {
  size: 200,
  prepare: deployWorker,
  cases: [
    javascript('start', 'write', ({ client }, inputs) =>
      forEachPipelined(inputs.names, (id) => client.start('review', id, inputs.drawText())),
    ),
    command('workflow ls', 'row', `mesozoo workflow ls review --limit $n | rows '${NAME}'`),
    javascript('listRuns', 'row', ({ client }, inputs) =>
      assertListed(client.listRuns('review'), inputs),
    ),
    web('workflows/review', /awaiting/),
    command('a new worker, with waiting runs', 'nothing', 'mesozoo service restart worker'),
    javascript('send, result', 'write', ({ client }, { names }) =>
      forEachPipelined(names, async (id) => {
        assert.ok(await client.send('review', id, { type: 'APPROVE' }));
        await client.result((await client.getRun('review', id)).taskId);
      }),
    ),
    requests('workflow.start', (id) => ({ workflow: 'review', id: `${id}-2`, input: id })),
    requests('workflow.cancel', (id) => ({ workflow: 'review', id: `${id}-2` })),
  ],
};

const workerCommands: Scenario = {
  size: 3,
  isIndependent: true,
  prepare: deployWorker,
  cases: [
    command('call', 'command', `for i in $(seq $n); do mesozoo call echo '"x"'; done | rows x`),
    command(
      'workflow start',
      'command',
      `for i in $(seq $n); do mesozoo workflow start review $i '"x"'; done | rows .`,
    ),
    command(
      'workflow show',
      'command',
      `mesozoo workflow start review shown '"x"'
      for i in $(seq $n); do mesozoo workflow show review shown; done | rows awaiting`,
    ),
  ],
};

export const projectScenarios: Readonly<Record<string, Scenario>> = {
  sources,
  functions,
  workflows,
  'worker commands': workerCommands,
};
