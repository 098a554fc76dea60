import { describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { FakeCluster } from './testing/fake-cluster.ts';

describe('usage', () => {
  test.each([
    [['pss'], 2, /unknown command 'pss'\n\(Did you mean ps\?\)/],
    [['ps', '--jsn'], 2, /unknown option '--jsn'\n\(Did you mean --json\?\)/],
    [['ps', '--password=hidden'], 2, /unknown option '--password=\*\*\*'/],
    [['ps', '-s', 'nats://a:hid"den@b'], 2, /^(?!.*hid).*nats:\/\/\*\*\*@b/s],
    [['ps', '--state', 'runing'], 2, /no state "runing". Did you mean "running"\?/],
    [['zk', 'gett', '/'], 2, /unknown command 'gett'\n\(Did you mean get\?\)/],
    [['submit'], 2, /specify a command, for example: mesozoo submit -- echo hi/],
    [['submit', '-f', 'x.json', 'echo'], 2, /specify a command or --file, not both/],
    [['submit', '-f', '/none.json'], 2, /mesozoo: \/none\.json cannot be read/],
    [['submit', '--cpus', '-1', '--', 'true'], 2, /Expected a non-negative number/],
    [['submit', '--mem', 'lots', '--', 'true'], 2, /Expected a size such as 512/],
    [['submit', '--timeout', 'soon', '--', 'true'], 2, /Expected a time such as 30/],
    [['submit', '-e', '=2', '--', 'true'], 2, /Expected NAME=VALUE/],
    [['submit', '--env', 'UNSET', '--', 'true'], 2, /UNSET is not set/],
    [['ps', '--cluster', 'a b'], 2, /--cluster: expected the first token .*given: "a b"/],
    [['ps', '--cluster', ''], 2, /--cluster: expected the first token/],
    [['logs'], 2, /missing required argument 'task'/],
    [['forward', 'a', '1:2:3'], 2, /Expected a port such as 8888/],
    [['forward', 'a', '0'], 2, /Expected a port such as 8888/],
    [['zk', 'acl', '/a', 'anyone'], 2, /"anyone" is not a valid ACL entry/],
    [['zk', 'acl', '/a', 'world:anyone:x'], 2, /"x" is not a permission/],
  ])('%j is rejected with a helpful message', async (args, exitCode, message) => {
    const cluster = new FakeCluster();
    const result = await cluster.run(...args);
    expect(result.stderr).toMatch(message);
    expect(result.exitCode).toBe(exitCode);
    expect(cluster.requests).toEqual([]);
  });

  const zk = [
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
  ];
  const commands = [
    'submit',
    'ps',
    'logs',
    'kill',
    'attach',
    'forward',
    'explain',
    'events',
    'status',
    'top',
    'zk',
    'slurm',
    'context',
    'inspect',
    'role',
    'role ls',
    'role set',
    'role rm',
    'policy',
    'volume',
    'service',
    'service apply',
    'config',
    'secret',
    'config set',
  ];
  test.each([...commands, ...zk.map((name) => `zk ${name}`)])(
    '%s --help has examples',
    async (command) => {
      const result = await new FakeCluster().run(...command.split(' '), '--help');
      expect(result.exitCode).toBe(0);
      expect(result.stdout).toMatch(/Examples?:\n +mesozoo /);
    },
  );

  test('--help lists the exit codes, and --version prints the version', async () => {
    expect((await new FakeCluster().run('--help')).stdout).toMatch(/Exit codes:\n +0 /);
    const result = await new FakeCluster().run('--version');
    expect(result).toMatchObject({
      exitCode: 0,
      stdout: expect.stringMatching(/^\d+\.\d+\.\d+(-dev)?(\+[0-9a-f]{8})?\n$/),
    });
  });
});

describe('the connection', () => {
  test.each([
    [[], {}, 'nats://127.0.0.1:4222 mz'],
    [[], { MESOZOO_NATS: 'nats://a:1', MESOZOO_CLUSTER: 'other' }, 'nats://a:1 other'],
    [['--nats', 'nats://b:2'], { MESOZOO_NATS: 'nats://a:1' }, 'nats://b:2 mz'],
  ])(
    '%j with %j connects to %s, with the option before or after the command',
    async (args, env, address) => {
      for (const words of [
        ['ps', ...args],
        [...args, 'ps'],
      ]) {
        const cluster = new FakeCluster();
        cluster.env = env as Record<string, string>;
        cluster.replies['task.list'] = () => ({ tasks: [], more: false });
        await cluster.run(...words);
        expect(cluster.addresses).toEqual([address]);
      }
    },
  );

  test('can be set anywhere before the arguments of zk', async () => {
    for (const words of ['--nats n zk ls /', 'zk --nats n ls /', 'zk ls --nats n /']) {
      const cluster = new FakeCluster();
      await cluster.run(...words.split(' '));
      expect(cluster.addresses).toEqual(['n mz']);
    }
  });

  test('that cannot be established exits with 3', async () => {
    const cluster = new FakeCluster();
    cluster.reachable = false;
    const result = await cluster.run('ps');
    expect(result).toMatchObject({ exitCode: 3, stdout: '' });
    expect(result.stderr).toMatch(/^mesozoo: No cluster answers at nats:\/\/127\.0\.0\.1:4222/);
  });

  test('on which a request fails exits with 1 and the reason', async () => {
    const cluster = new FakeCluster();
    cluster.replies['znode.get'] = () => {
      throw new MesozooError('NO_NODE');
    };
    const result = await cluster.run('zk', 'get', '/a');
    expect(result).toEqual({
      exitCode: 1,
      stdout: '',
      stderr: 'mesozoo: /a: the znode does not exist\n',
    });
  });
});

test('a request without a responder suggests mesozoo status', async () => {
  const result = await new FakeCluster().run('ps');
  expect(result).toMatchObject({
    exitCode: 1,
    stderr: expect.stringMatching(/\(run mesozoo status/),
  });
});

test('--help groups the commands by purpose', async () => {
  const { stdout } = await new FakeCluster().run('--help');
  expect(stdout).toMatch(/^Run tasks:\n {2}submit /m);
  expect(stdout).toMatch(/^Monitor the cluster:\n {2}status /m);
  expect(stdout).not.toMatch(/^Commands:/m);
  // Subcommands keep the default heading and show their arguments.
  expect((await new FakeCluster().run('agent', '--help')).stdout).toMatch(
    /^Commands:\n[\s\S]*drain \[options\] <agent>/m,
  );
});
