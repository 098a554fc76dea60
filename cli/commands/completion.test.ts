import { spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Command } from 'commander';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { completionScripts, shells } from '../completion/scripts.ts';
import { sources } from '../completion/sources.ts';
import { getPlaceholder, visibleCommands } from '../completion/target.ts';
import { createProgram } from '../program.ts';
import { FakeCluster, taskView } from '../testing/fake-cluster.ts';
import { addDown, addUp } from '../up/commands.ts';

/** Placeholders for free-form values, which have no completion. */
const freePlaceholders: readonly string[] = [
  ...['KEY=LIMIT', 'share', 'input', 'id', 'event', 'state'],
  ...['words', 'mode', 'program', 'path[:target', 'port[/udp'],
  ...['arguments', 'variable', 'amounts', 'value', 'values', 'index', 'prefix', 'SIGNAL@TIME'],
  ...[
    'acl',
    'address',
    'addresses',
    'amount',
    'uri',
    'attempts',
    'codes',
    'object',
    'factor',
    'position',
    'count',
    'data',
    'expression',
    'indices',
    'key',
    'line',
    'n',
    'name',
    'NAME=AMOUNT',
    'NAME=VALUE',
    'names',
    'number',
    'owner',
    'port',
    'rule',
    'size',
  ],
  ...['server', 'time', 'url', 'user:password', 'new-context'],
];

let home: string;
let cluster: FakeCluster;
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'mesozoo-completion-'));
  cluster = new FakeCluster();
  cluster.env = { HOME: home };
  const all = [
    taskView({ taskId: 'report-2', number: 3, name: 'report', state: 'TASK_QUEUED' }),
    taskView({ taskId: 'report-1', number: 2, name: 'report', state: 'TASK_FAILED' }),
    taskView({ taskId: 'fetch-1', number: 11, name: 'fetch', state: 'TASK_FINISHED' }),
  ];
  cluster.replies['task.list'] = ({ states }) => ({
    tasks: all.filter(({ state }) => states === undefined || (states as string[]).includes(state)),
    more: false,
  });
  cluster.replies['metrics.get'] = () => ({ queues: { batch: { waiting: 1, running: 2 } } });
  cluster.replies['role.list'] = () => ({ roles: [{ role: 'batch' }, { role: 'team/a' }] });
  cluster.replies['cluster.state'] = () => ({
    leader: { masterId: 'master-1-cd' },
    coords: [{ id: 1 }, { id: 2 }],
    frameworks: [{ frameworkId: 'tasks' }],
    agents: [{ agentId: 'agent-1-ab', hostname: 'vm', state: 'active' }],
  });
  cluster.replies['cluster.agents'] = () => ({
    agents: [
      { agentId: 'agent-1-ab', hostname: 'vm', state: 'active' },
      { agentId: 'agent-2-cd', hostname: 'vm', state: 'drained', drain: { sinceMs: 1 } },
      { agentId: 'agent-3-ef', hostname: 'vm', state: 'gone' },
    ],
  });
  const tree: Record<string, string[]> = {
    '/': ['config', 'mesos', 'mesozoo'],
    '/config': ['odd name:80', 'page'],
    '/config/page': ['title'],
  };
  cluster.replies['znode.children'] = ({ path }) => ({ children: tree[path as string] ?? [] });
});
afterEach(() => rmSync(home, { recursive: true, force: true }));

async function complete(...words: string[]): Promise<{ directive: string; values: string[] }> {
  const { stdout } = await cluster.run('__complete', '--', 'mesozoo', ...words);
  const [directive = '', ...lines] = stdout.trimEnd().split('\n');
  return { directive, values: lines.map((line) => line.split('\t')[0]!) };
}

describe('completion candidates', () => {
  test.each([
    ['commands', ['e'], ['explain', 'events', 'exec']],
    [
      'subcommands',
      ['zk', ''],
      [
        'ls',
        'get',
        'stat',
        'set',
        'create',
        'delete',
        'watch',
        'acl',
        'import',
        'export',
        'diff',
        'help',
      ],
    ],
    ['options', ['ps', '--st'], ['--state']],
    ['states', ['ps', '--state', 'r'], ['running']],
    ['states in a list', ['ps', '-s', 'running,q'], ['running,queued']],
    ['states after an equals sign', ['ps', '--state=running,q'], ['--state=running,queued']],
    ['queues', ['submit', '--queue', ''], ['batch']],
    ['roles', ['role', 'set', 't'], ['team/a']],
    ['policies', ['policy', ''], ['fcfs', 'lrf', 'capacity', 'drf']],
    ['agents', ['ps', '--agent', ''], ['agent-1-ab']],
    ['agents to be drained', ['agent', 'drain', ''], ['agent-1-ab', 'agent-2-cd']],
    ['drained agents', ['agent', 'undrain', ''], ['agent-2-cd']],
    ['tasks, by name and by number', ['logs', ''], ['report', 'fetch', '3', '2', '11']],
    ['active tasks, for kill', ['kill', ''], ['report', '3']],
    ['further tasks', ['kill', 'x', 'rep'], ['report']],
    ['tasks in a list', ['submit', '--depends-on', 'a,1'], ['a,11']],
    ['names only', ['ps', '--name', ''], ['report', 'fetch']],
    ['shells', ['completion', ''], ['bash', 'zsh', 'fish']],
    ['nothing after all arguments', ['logs', 'report', ''], []],
    ['nothing for a free-form value', ['submit', '--name', ''], []],
    ['nothing for an unknown option', ['top', '--none=', ''], []],
  ])('%s', async (_, words, values) => {
    expect(await complete(...words)).toEqual({ directive: 'words', values });
  });

  test.each([
    [['zk', 'get', '/me'], 'words-open', ['/mesos', '/mesozoo']],
    [['zk', 'get', ''], 'words-open', ['/']],
    [['zk', 'get', '--auth', 'a:b', '/config/p'], 'words-open', ['/config/page']],
    [['zk', 'get', '/config/page/t'], 'words', ['/config/page/title']],
    [['zk', 'get', '/config/o'], 'words', ['/config/odd name:80']],
    [['zk', 'get', 'x'], 'words', []],
    [['inspect', 'co'], 'words-open', ['coordinator', 'contender']],
    [['inspect', 'coordinator.'], 'words', ['coordinator.1', 'coordinator.2']],
    [['inspect', 'agent.a'], 'words', ['agent.agent-1-ab']],
    [['inspect', 'task.'], 'words', []],
    [['inspect', 'a'], 'words-open', ['agent', 'agent-status', 'attempt']],
    [['submit', '-f', ''], 'files', []],
    [['--config', ''], 'files', []],
    [['submit', ''], 'commands', []],
    [['submit', '--', ''], 'commands', []],
    [['submit', '--', 'ls', '-'], 'files', []],
    [['submit', 'ls', '--st'], 'files', []],
  ])('%j: %s', async (words, directive, values) => {
    expect(await complete(...words)).toEqual({ directive, values });
  });

  test('contexts are completed without secrets, and a typed context selects the cluster', async () => {
    mkdirSync(join(home, '.config', 'mesozoo'), { recursive: true });
    writeFileSync(
      join(home, '.config', 'mesozoo', 'config.json'),
      JSON.stringify({
        contexts: { prod: { nats: 'nats://me:secret@p:1' }, test: { nats: 't:2' } },
      }),
    );
    const result = await cluster.run('__complete', '--', 'mesozoo', 'context', 'use', '');
    expect(result.stdout).toBe('words\nprod\tnats://p:1\ntest\tt:2\n');
    expect((await complete('--context', 'p')).values).toEqual(['prod']);
    await complete('ps', '--context', 'prod', '--queue', '');
    await complete('ps', '--nats=n:3', '--cluster', 'other', '--queue', '');
    expect(cluster.addresses).toEqual(['nats://p:1 mz', 'n:3 other']);
  });

  test('a bash line is unquoted, and the candidates are escaped', async () => {
    const result = await cluster.run('__complete', '--line', 'mesozoo zk get "/config/odd na');
    expect(result.stdout).toBe('words\n/config/odd\\ name:80\n');
  });

  test('without a cluster, static candidates work and the others fail with empty stdout', async () => {
    cluster.reachable = false;
    expect((await complete('ps', '--st')).values).toEqual(['--state']);
    const result = await cluster.run('__complete', '--', 'mesozoo', 'logs', '');
    expect(result).toMatchObject({ exitCode: 3, stdout: '' });
  });
});

test('every placeholder has a completion source or is listed as free-form', async () => {
  const platform = { env: {}, stdout: process.stdout, stderr: process.stderr } as never;
  const program = await createProgram(
    { platform, setExitCode: () => undefined },
    { up: async () => addUp, down: async () => addDown },
  );
  const placeholders = new Set<string>();
  const visit = (command: Command) => {
    for (const argument of command.registeredArguments)
      if (argument.argChoices === undefined) placeholders.add(argument.name());
    for (const option of command.options)
      if (option.required && option.argChoices === undefined)
        placeholders.add(getPlaceholder(option));
    for (const below of visibleCommands(command)) visit(below);
  };
  for (const command of visibleCommands(program).filter((each) => each.name() !== 'help'))
    visit(command);
  placeholders.delete('command'); // also the placeholder of each `help` subcommand
  const known = [...Object.keys(sources), ...freePlaceholders];
  expect([...placeholders].filter((each) => !known.includes(each))).toEqual([]);
  expect(freePlaceholders.filter((each) => !placeholders.has(each))).toEqual([]);
});

describe('the scripts', () => {
  test.each(shells)('%s', async (shell) => {
    expect(await cluster.run('completion', shell)).toEqual({
      exitCode: 0,
      stdout: completionScripts[shell],
      stderr: '',
    });
  });

  /** Runs the completion function in bash, with a stub of mesozoo that prints the given answer. */
  function inBash(line: string, answer: string): { typed: string; reply: string[] } {
    const program = join(home, 'mesozoo');
    const argumentFile = join(home, 'asked');
    writeFileSync(
      program,
      `#!/bin/sh\nprintf '%s' "$3" > ${argumentFile}\necho oops >&2\nprintf '${answer}'\n`,
    );
    chmodSync(program, 0o755);
    // Split as bash does, also at COMP_WORDBREAKS.
    const words = line.split(/\s+|(?<=[=:])|(?=[=:])/);
    const script = `${completionScripts.bash}
compopt() { echo "compopt $*" >&2; }
cd ${home}; mkdir -p some-directory; touch some-file
COMP_WORDBREAKS=$' \\t\\n"><=;|&(:'
COMP_LINE=$1; COMP_POINT=\${#1}; COMP_WORDS=(${program}); COMP_WORDS+=("\${@:2}"); COMP_CWORD=$#-1
_mesozoo
printf '%s\\n' "\${COMPREPLY[@]}"; cat ${argumentFile} >&2`;
    const result = spawnSync('bash', ['--norc', '-c', script, 'bash', line, ...words.slice(1)], {
      encoding: 'utf8',
    });
    return { typed: result.stderr, reply: result.stdout.trimEnd().split('\n') };
  }

  test('bash: passes the typed line, and drops descriptions', () => {
    const { typed, reply } = inBash('mesozoo ps --st', 'words\\n--state\\tonly these\\n');
    expect(reply).toEqual(['--state']);
    expect(typed).toBe('mesozoo ps --st');
  });

  test('bash: the text before a word break is not repeated', () => {
    expect(inBash('mesozoo ps --state=run', 'words\\n--state=running\\n').reply).toEqual([
      'running',
    ]);
    expect(inBash('mesozoo zk get /a:8', 'words\\n/a:80\\n').reply).toEqual(['80']);
  });

  test('bash: an open word gets no trailing space', () => {
    expect(inBash('mesozoo zk get /me', 'words-open\\n/mesos\\n').typed).toMatch(
      /^compopt -o nospace/,
    );
  });

  test('bash: completes files and directories itself', () => {
    expect(inBash('mesozoo submit -f some', 'files\\n').reply.sort()).toEqual([
      'some-directory',
      'some-file',
    ]);
    expect(inBash('mesozoo up --data some', 'directories\\n').reply).toEqual(['some-directory']);
  });

  test('bash: an empty answer gives no candidates', () => {
    expect(inBash('mesozoo logs ', '').reply).toEqual(['']);
  });
});
