/**
 * The submit environment: a task starts in the submitter's directory, with the submitter's
 * variables and umask. One extra agent runs in a separate mount namespace, where the same path is a
 * different directory.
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
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { pause, requestJson, startCluster, type TestCluster } from './harness.ts';

const root = resolve(import.meta.dirname, '../..');
const hasNamespaces = process.getuid?.() === 0;
let cluster: TestCluster;
let directory: string;
/** The user's working directory. */
let project: string;
let isolatedAgent: ChildProcess | undefined;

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
  write('my project/package.json', '{}');
  write('my project/package-lock.json', '{"lockfileVersion":3,"packages":{}}');
  write('my project/render.ts', "require('node:fs').writeFileSync('out', 'rendered');\n");
  if (hasNamespaces) isolatedAgent = startIsolatedAgent();
}, 120_000);
afterAll(async () => {
  if (isolatedAgent !== undefined) {
    isolatedAgent.kill('SIGTERM');
    await once(isolatedAgent, 'exit');
  }
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
});

function startIsolatedAgent(): ChildProcess {
  const secrets = new DataDirectory(cluster.directory).loadSecrets();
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

interface ShellResult {
  readonly exitCode: number | null;
  readonly output: string;
  readonly errors: string;
}

/** Runs a shell command in the project directory. */
function runShell(command: string, env: Record<string, string> = {}): Promise<ShellResult> {
  const { PATH, HOME = '/' } = process.env;
  const child = spawn('/bin/sh', ['-c', command], {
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
  child.stdout.on('data', (chunk) => (output += chunk));
  child.stderr.on('data', (chunk) => (errors += chunk));
  return new Promise((resolveResult) => {
    child.on('close', (exitCode) => resolveResult({ exitCode, output, errors }));
  });
}

it('the examples of submit --help work verbatim', async () => {
  const help = (await runShell('mesozoo submit --help')).output;
  const examples = [...help.matchAll(/^ {2}(mesozoo submit .*)$/gm)].map(([, command]) => command!);
  const before = readdirSync(project);
  const outputs: string[] = [];
  for (const example of examples) {
    const { exitCode, output, errors } = await runShell(example);
    const notices = example.includes('--source') ? /^(mesozoo: .*\n)+$/ : /^$/;
    expect({ example, exitCode, errors }).toEqual({
      example,
      exitCode: 0,
      errors: expect.stringMatching(notices),
    });
    outputs.push(output);
  }
  expect(outputs).toEqual([
    'hi\n',
    '1000\n',
    expect.stringMatching(/its constraints hold for no agent|asks for more/),
    expect.stringMatching(/^rank [01] of 2 on .*\nrank [01] of 2 on .*\n$/),
    '',
    expect.stringMatching(/^(element \d+\n){20}$/),
    expect.stringMatching(/^\d+ \/etc\/\w+\n\d+ \/etc\/\w+\n$/),
    'built --all for test\n',
    expect.stringMatching(/^\S+\n$/),
    'report\n',
    expect.stringContaining('echo report'),
  ]);
  expect(readFileSync(join(project, 'out'), 'utf8')).toBe('rendered');
  expect(readdirSync(project).sort()).toEqual([...before, 'out'].sort());
}, 120_000);

it("a task inherits the submitter's directory, environment and umask, and listings show no values", async () => {
  const command = `umask 027; mesozoo submit --name world --key world -- 'pwd; umask; echo "$TOKEN $STAGE"; echo x >made'`;
  const result = await runShell(command, { TOKEN: 'hunter2', STAGE: 'test' });
  expect(result).toEqual({
    exitCode: 0,
    output: `${project}\n0027\nhunter2 test\n`,
    errors: '',
  });
  expect(readFileSync(join(project, 'made'), 'utf8')).toBe('x\n');
  rmSync(join(project, 'made'));
  const dots = await runShell('mesozoo submit -e a.b=dots -- printenv a.b');
  expect(dots).toEqual({ exitCode: 0, output: 'dots\n', errors: '' });
  const again = await runShell(command, { TOKEN: 'another' });
  expect(again.output).toBe(result.output);
  const client = await cluster.client();
  const { tasks } = await requestJson(client, 'mz.task.list', { name: 'world' });
  expect(tasks).toMatchObject([{ payload: { variables: expect.arrayContaining(['TOKEN']) } }]);
  expect(JSON.stringify(tasks)).not.toContain('hunter2');
}, 60_000);

it('a directory that no agent has is rejected with a remedy', async () => {
  const client = await cluster.client();
  const request = { name: 'a', command: 'true', cwd: '/', cwdMarker: `.mesozoo-${'0'.repeat(32)}` };
  expect(await requestJson(client, 'mz.task.submit', request)).toMatchObject({
    error: { code: 'NO_DIRECTORY' },
  });
  const gone = await runShell('mkdir gone && cd gone && rmdir ../gone && mesozoo submit -- true');
  expect(gone).toMatchObject({
    exitCode: 2,
    errors: expect.stringMatching(/no longer exists/),
  });
}, 60_000);

describe.runIf(hasNamespaces)('an agent that has a different directory at the same path', () => {
  it('gets the task only with an explicit --cwd or with included files', async () => {
    const client = await cluster.client();
    const plan = {
      name: 'a',
      command: 'true',
      constraints: [{ attribute: 'island', equals: 'yes' }],
    };
    while ((await requestJson(client, 'mz.task.plan', plan)).runsNow !== true) await pause(100);
    const constraint = '--constraint island=yes';
    const dry = await runShell(`mesozoo submit --dry-run ${constraint} -- ls`);
    expect(dry.output).toContain(`it is not known to share the directory ${project}`);
    expect(await runShell(`mesozoo submit ${constraint} --cwd . -- 'pwd; ls'`)).toEqual({
      exitCode: 0,
      output: `${project}\n`,
      errors: '',
    });
    const sent = await runShell(
      `mesozoo submit ${constraint} -e STAGE=there --include build.sh -- ./build.sh`,
    );
    expect(sent).toEqual({ exitCode: 0, output: 'built  for there\n', errors: '' });
  }, 60_000);
});
