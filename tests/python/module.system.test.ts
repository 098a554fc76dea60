/** The module of integrations/python and its guides, with the real nats-py on a real cluster. */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import { startNode } from '../existing-nats/deployment.ts';
import { startNatsServer, testSecrets } from '../support/nats-server.ts';
import { ensureNotebookPackages, findPython310 } from '../support/python.ts';

vi.setConfig({ testTimeout: 900_000, hookTimeout: 300_000 });
const root = resolve(import.meta.dirname, '../..');
const source = join(root, 'integrations/python');
let cluster: TestCluster;
let bin: string;

beforeAll(async () => {
  ({ bin } = await ensureNotebookPackages());
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, auth: 'required' });
});
afterAll(() => cluster.stop());

/** Returns stdout and stderr. Fails the test unless the exit code is 0. */
async function python(args: string[], variables: object = {}, cwd = source): Promise<string> {
  const env = {
    ...process.env,
    PATH: `${bin}:${dirname(process.execPath)}:${process.env.PATH}`,
    PYTHONPATH: source,
    PYTHONPYCACHEPREFIX: join(bin, '../bytecode'),
    MESOZOO_NATS: cluster.natsUrl,
    ...variables,
  };
  const [error, output] = await new Promise<[Error | null, string]>((done) =>
    execFile('python', args, { cwd, env }, (error, stdout, stderr) =>
      done([error, stdout + stderr]),
    ),
  );
  expect(error, output).toBeNull();
  return output;
}

const suites = ['cluster', 'client', 'files', 'sources', 'executor', 'pool', 'jupyter'];
it.each(suites)('the tests of the %s pass', async (name) => {
  const variables = { OTHER_PYTHON: findPython310() };
  const output = await python(['-m', 'unittest', `tests.test_${name}`], variables);
  expect(output).toMatch(/Ran [1-9]\d* tests? .*\n\nOK\n/);
});

it("a pool's call runs once although its agent restarts", async () => {
  const code = `
import mesozoo, os, time
def call():
    open("starts", "a").write("x")
    while not os.path.exists("go"): time.sleep(0.05)
    return open("starts").read()
print(mesozoo.Pool().submit(call).result())`;
  const output = python(['-c', code], {}, cluster.directory);
  const hasStarted = () => existsSync(join(cluster.directory, 'starts'));
  await expect.poll(hasStarted, { timeout: 300_000 }).toBe(true);
  await cluster.kill('agent-1');
  writeFileSync(join(cluster.directory, 'go'), '');
  cluster.start('agent-1');
  expect(await output).toMatch(/^x$/m);
});

it('leaves a server that has no route to the leader', async () => {
  const [isolated, routed] = await Promise.all([startNatsServer(), startNatsServer()]);
  for (const server of [isolated, routed]) onTestFinished(() => server.stop());
  const code = `
import asyncio, mesozoo, nats
async def main():
    async def answer(message): await message.respond(b'{"answered": true}')
    leader = await nats.connect("${routed.url}", user="master", password="${testSecrets.master}")
    await leader.subscribe("mz.cluster.state", cb=answer)
    await leader.flush()
    async with mesozoo.connect("${isolated.url},${routed.url}", dont_randomize=True) as cluster:
        print(await cluster.request("cluster.state", {}, idempotent=True))
    await leader.close()
asyncio.run(main())`;
  expect(await python(['-c', code])).toBe("{'answered': True}\n");
});

it("refuses a request beyond an account's limit", async () => {
  const account = 'users: [{ user: ada, password: secret }], limits: { max_payload: 65536 }';
  const { host } = await startNode(`accounts: { APP: { ${account} } }`);
  const code = `
import mesozoo
try: mesozoo.Client("nats://ada:secret@${host}").submit(name="big", command="x" * 70_000)
except mesozoo.MesozooError as error: print(error)`;
  expect(await python(['-c', code])).toMatch(/^PAYLOAD_TOO_LARGE: .* but NATS takes 65536/);
});

it.each(['python-functions.md', 'python.md'])(
  'the examples of %s print the documented output',
  async (name) => {
    const guide = readFileSync(join(root, 'docs/tasks', name), 'utf8');
    const examples = [...guide.matchAll(/^```python\n([^`]*)```\s*```text\n([^`]*)```/gm)];
    expect(examples.length).toBeGreaterThan(2);
    const program = examples.map(([, code]) => code).join('\n');
    const password = readFileSync(join(cluster.directory, 'password'), 'utf8').trim();
    const variables = { NATS_URL: cluster.natsUrl, NATS_USER: 'local', NATS_PASSWORD: password };
    // The log has the reason of a wait, which on a busy machine can be long.
    const quiet = 'import logging; logging.disable()\n';
    const output = await python(['-c', quiet + program], variables, cluster.directory);
    expect(output).toBe(examples.map(([, , printed]) => printed).join(''));
  },
);
