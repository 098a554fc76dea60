/**
 * Tasks start where they were submitted, on a real cluster, typed as a user types them. One agent more has a mount
 * namespace of its own: there the directory has the same name and is another one.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DataDirectory } from '../../supervisor/config/data-directory.ts';
import { ask, pause, startCluster, type TestCluster } from './harness.ts';

const root = resolve(import.meta.dirname, '../..');
const hasNamespaces = process.getuid?.() === 0;
let cluster: TestCluster;
let directory: string;
/** Where the user is. */
let project: string;
let island: ChildProcess | undefined;

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, masters: 1, agents: 2 });
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-world-'));
  project = join(directory, 'my project');
  mkdirSync(project);
  mkdirSync(join(directory, 'bin'));
  const write = (path: string, text: string) => {
    writeFileSync(join(directory, path), text);
    chmodSync(join(directory, path), 0o755);
  };
  write(
    'bin/mesozoo',
    `#!/bin/sh\nexec "${process.execPath}" "${root}/cli/launcher/mesozoo.mjs" "$@"\n`,
  );
  write('my project/build.sh', '#!/bin/sh\necho "built $* for $STAGE"\n');
  write('my project/report.sh', 'echo report\n');
  write('my project/job.json', '{"tasks":[{"name":"fetch","command":"cat report.sh"}]}');
  if (hasNamespaces) island = startIsland();
}, 120_000);
afterAll(async () => {
  if (island !== undefined) {
    island.kill('SIGTERM');
    await once(island, 'exit');
  }
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
});

function startIsland(): ChildProcess {
  const secrets = new DataDirectory(cluster.directory).secrets();
  const agent = [
    ...[process.execPath, join(root, 'actors/agent/main.ts'), '--nats', cluster.natsUrl],
    ...['--name', 'island', '--data', join(directory, 'island'), '--attributes', 'island:yes'],
    ...['--http', 'off', '--ports', '20000-20010'],
  ];
  const hide = 'mount -t tmpfs none "$0" && exec "$@"';
  return spawn('unshare', ['-m', '/bin/sh', '-c', hide, project, ...agent], {
    env: {
      PATH: process.env.PATH,
      MESOZOO_AGENT_SECRET: secrets.agent,
      MESOZOO_SYSTEM_SECRET: secrets.system,
    },
    stdio: 'ignore',
  });
}

interface Ran {
  readonly exitCode: number | null;
  readonly output: string;
  readonly errors: string;
}

/** In the project, by a shell. */
function type(line: string, env: Record<string, string> = {}): Promise<Ran> {
  const { PATH, HOME = '/' } = process.env;
  const child = spawn('/bin/sh', ['-c', line], {
    cwd: project,
    env: {
      PATH: `${join(directory, 'bin')}:${PATH}`,
      HOME,
      PWD: project,
      NO_COLOR: '1',
      MESOZOO_NATS: cluster.natsUrl,
      ...env,
    },
  });
  let output = '';
  let errors = '';
  child.stdout.on('data', (piece) => (output += piece));
  child.stderr.on('data', (piece) => (errors += piece));
  return new Promise((done) => {
    child.on('close', (exitCode) => done({ exitCode, output, errors }));
  });
}

it('the examples of the help work as they stand', async () => {
  const help = (await type('mesozoo submit --help')).output;
  const examples = [...help.matchAll(/^ {2}(mesozoo submit .*)$/gm)].map(([, line]) => line!);
  const said: string[] = [];
  for (const example of examples) {
    const { exitCode, output, errors } = await type(example);
    expect({ example, exitCode, errors }).toEqual({ example, exitCode: 0, errors: '' });
    said.push(output);
  }
  expect(said).toEqual([
    'hi\n',
    '1000\n',
    expect.stringMatching(/its constraints hold for no agent|asks for more/),
    expect.stringMatching(/^part [01] of 2 on .*\npart [01] of 2 on .*\n$/),
    expect.stringMatching(/^(element \d+\n){20}$/),
    expect.stringMatching(/^\d+ \/etc\/\w+\n\d+ \/etc\/\w+\n$/),
    'built --all for test\n',
    expect.stringMatching(/^\S+\n$/),
    'report\n',
    expect.stringContaining('echo report'),
  ]);
  expect(readdirSync(project).sort()).toEqual(['build.sh', 'job.json', 'report.sh']);
}, 120_000);

it('a task has the caller’s project, environment and umask, and the tree has no value of them', async () => {
  const line = `umask 027; mesozoo submit --name world --key world -- 'pwd; umask; echo "$TOKEN $STAGE"; echo x >made'`;
  const ran = await type(line, { TOKEN: 'hunter2', STAGE: 'test' });
  expect(ran).toEqual({
    exitCode: 0,
    output: `${project}\n0027\nhunter2 test\n`,
    errors: '',
  });
  expect(readFileSync(join(project, 'made'), 'utf8')).toBe('x\n');
  rmSync(join(project, 'made'));
  const dots = await type('mesozoo submit -e a.b=dots -- printenv a.b');
  expect(dots).toEqual({ exitCode: 0, output: 'dots\n', errors: '' });
  const again = await type(line, { TOKEN: 'another' });
  expect(again.output).toBe(ran.output);
  const client = await cluster.client();
  const { tasks } = await ask(client, 'mz.task.list', { name: 'world' });
  expect(tasks).toMatchObject([{ brought: { variables: expect.arrayContaining(['TOKEN']) } }]);
  expect(JSON.stringify(tasks)).not.toContain('hunter2');
}, 60_000);

it('a directory that no agent has is an error that says what to do', async () => {
  const client = await cluster.client();
  const request = { name: 'a', command: 'true', cwd: '/', cwdMark: `.mesozoo-${'0'.repeat(32)}` };
  expect(await ask(client, 'mz.task.submit', request)).toMatchObject({
    error: { code: 'NO_DIRECTORY' },
  });
  const gone = await type('mkdir gone && cd gone && rmdir ../gone && mesozoo submit -- true');
  expect(gone).toMatchObject({
    exitCode: 2,
    errors: expect.stringMatching(/is not there any more/),
  });
}, 60_000);

describe.runIf(hasNamespaces)('an agent with another directory of the same name', () => {
  it('gets no task from here, unless it is named or sent along', async () => {
    const client = await cluster.client();
    const plan = {
      name: 'a',
      command: 'true',
      constraints: [{ attribute: 'island', equals: 'yes' }],
    };
    while ((await ask(client, 'mz.task.plan', plan)).runsNow !== true) await pause(100);
    const where = '--constraint island=yes';
    const dry = await type(`mesozoo submit --dry-run ${where} -- ls`);
    expect(dry.output).toContain(`it does not have the directory ${project}`);
    expect(await type(`mesozoo submit ${where} --cwd . -- 'pwd; ls'`)).toEqual({
      exitCode: 0,
      output: `${project}\n`,
      errors: '',
    });
    const sent = await type(
      `mesozoo submit ${where} -e STAGE=there --include build.sh -- ./build.sh`,
    );
    expect(sent).toEqual({ exitCode: 0, output: 'built  for there\n', errors: '' });
  }, 60_000);
});
