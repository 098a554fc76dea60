import { basename, dirname } from 'node:path';
import { describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { FakeCluster } from '../../testing/fake-cluster.ts';

describe('zk', () => {
  test.each([
    [['ls'], 'znode.children', { path: '/' }],
    [['ls', '/a'], 'znode.children', { path: '/a' }],
    [['create', '/a', 'x'], 'znode.create', { path: '/a', sequential: false }],
    [['create', '-s', '/a/'], 'znode.create', { path: '/a/', sequential: true }],
    [['set', '/a', 'x', '-v', '3'], 'znode.set', { path: '/a', version: 3 }],
    [['set', '/a', 'x'], 'znode.set', { path: '/a', version: -1 }],
    [['delete', '/a', '--version', '0'], 'znode.delete', { path: '/a', version: 0 }],
    [
      ['acl', '/a', 'world:anyone:r', 'auth:me:secret:cdrwa', '--auth', 'me:secret'],
      'znode.acl.set',
      {
        acl: [
          { scheme: 'world', id: 'anyone', permissions: 1 },
          { scheme: 'digest', id: 'me:016djjlksVQS5RgX3M7biBGyYwY=', permissions: 31 },
        ],
        auth: [{ scheme: 'digest', auth: 'me:secret' }],
      },
    ],
  ])('%j asks %s', async (args, subject, request) => {
    const cluster = new FakeCluster();
    cluster.replies[subject] = () => ({ path: '/a', children: [], more: false });
    const result = await cluster.run('zk', ...args);
    expect(result.stderr).toBe('');
    expect(cluster.requests).toEqual([{ subject, request: expect.objectContaining(request) }]);
  });

  test('reads data from stdin', async () => {
    const cluster = new FakeCluster();
    cluster.stdin = 'from stdin';
    cluster.replies['znode.set'] = () => ({});
    await cluster.run('zk', 'set', '/a', '-');
    expect(String(cluster.requests[0]?.request.data)).toBe('from stdin');
  });

  test.each([
    [['get', '/a'], 'hello'],
    [['get', '/a', '--json'], '{\n  "path": "/a",\n  "data": "hello",\n  "stat": {}\n}\n'],
  ])('%j prints the data', async (args, printed) => {
    const cluster = new FakeCluster();
    cluster.replies['znode.get'] = () => ({ data: Buffer.from('hello'), stat: {} });
    expect((await cluster.run('zk', ...args)).stdout).toBe(printed);
  });

  test('creates missing parents, even if another client races to create them', async () => {
    const cluster = new FakeCluster();
    cluster.replies['znode.exists'] = ({ path }) => ({ exists: path === '/a' });
    cluster.replies['znode.create'] = ({ path }) => {
      if (path === '/a/b') throw new MesozooError('NODE_EXISTS');
      return { path };
    };
    const result = await cluster.run('zk', 'create', '-p', '/a/b/c/d', 'x');
    expect(result).toMatchObject({ exitCode: 0, stdout: '/a/b/c/d\n' });
    const created = cluster.requests.filter(({ subject }) => subject === 'znode.create');
    expect(created.map(({ request }) => request.path)).toEqual(['/a/b', '/a/b/c', '/a/b/c/d']);
  });

  test('creates below a parent that may not be read', async () => {
    const cluster = new FakeCluster();
    cluster.replies['znode.exists'] = () => {
      throw new MesozooError('NO_AUTH');
    };
    cluster.replies['znode.create'] = ({ path }) => ({ path });
    expect(await cluster.run('zk', 'create', '-p', '/shut/a')).toMatchObject({ exitCode: 0 });
    expect(cluster.requests.at(-1)?.request).toMatchObject({ path: '/shut/a' });
    expect(cluster.requests.filter(({ subject }) => subject.startsWith('znode.'))).toHaveLength(2);
  });

  test('asks for the password of `local` if an ACL denies a connection that has none', async () => {
    const cluster = new FakeCluster();
    cluster.replies['user.password'] = () => ({ name: 'local', password: 'word' });
    cluster.replies['znode.delete'] = ({ auth }) => {
      if (auth === undefined) throw new MesozooError('NO_AUTH');
      return {};
    };
    expect(await cluster.run('zk', 'delete', '/locked')).toMatchObject({ exitCode: 0 });
    expect(cluster.requests.at(-1)?.request.auth).toEqual([
      { scheme: 'digest', auth: 'local:word' },
    ]);
  });

  describe('delete -r', () => {
    const names: Record<string, string[]> = { '/a': ['b', 'c'], '/a/b': ['d'] };
    const clusterWith = (multi: () => object) => {
      const cluster = new FakeCluster();
      cluster.replies['znode.children'] = ({ path }) => ({
        children: names[String(path)] ?? [],
        more: false,
      });
      cluster.replies['znode.multi'] = multi;
      return cluster;
    };

    test('deletes children first, many at a time', async () => {
      const cluster = clusterWith(() => ({}));
      cluster.replies['znode.delete'] = () => ({});
      await cluster.run('zk', 'delete', '-r', '/a');
      const deleted = cluster.requests.filter(({ subject }) => subject !== 'znode.children');
      expect(deleted.map(({ request }) => request.operations ?? request.path)).toEqual([
        ['/a/b/d', '/a/c', '/a/b'].map((path) => ({ op: 'delete', path })),
        '/a',
      ]);
    });

    /** A coord that flags only the children in `flagged`, and may not read those below /a/secret. */
    const clusterWithTree = (tree: Set<string>, flagged: readonly string[]) => {
      const cluster = new FakeCluster();
      const below = (parent: string) => [...tree].filter((path) => dirname(path) === parent);
      cluster.replies['znode.children'] = ({ path }) => {
        if (path === '/a/secret') throw new MesozooError('NO_AUTH');
        const own = below(String(path));
        const changed = own.flatMap((child, at) => (flagged.includes(child) ? at : []));
        return { children: own.map((child) => basename(child)), changed, more: false };
      };
      const remove = (paths: readonly string[]) => {
        for (const [at, path] of paths.entries())
          if (below(path).some((child) => !paths.slice(0, at).includes(child)))
            throw new MesozooError('NOT_EMPTY');
        for (const path of paths) tree.delete(path);
        return {};
      };
      cluster.replies['znode.multi'] = ({ operations }) =>
        remove((operations as { path: string }[]).map(({ path }) => path));
      cluster.replies['znode.delete'] = ({ path }) => remove([String(path)]);
      return cluster;
    };

    test('lists no leaves, unless one of their batch turns out to have children', async () => {
      const leaves = Array.from({ length: 100 }, (_, index) => `/a/big/${index}`);
      const tree = new Set(['/a', '/a/big', '/a/b', '/a/b/c', '/a/b/c/d', ...leaves]);
      const cluster = clusterWithTree(tree, ['/a/big']);
      expect((await cluster.run('zk', 'delete', '-r', '/a')).exitCode).toBe(0);
      expect([...tree]).toEqual([]);
      const listings = cluster.requests.filter(({ subject }) => subject === 'znode.children');
      expect(listings.map(({ request }) => request.path)).toEqual([
        '/a',
        '/a/big',
        '/a/b',
        '/a/b/c',
      ]);
    });

    test('deletes nothing if a subtree cannot be read', async () => {
      const tree = new Set(['/a', '/a/b', '/a/secret', '/a/z']);
      const result = await clusterWithTree(tree, ['/a/secret']).run('zk', 'delete', '-r', '/a');
      expect([result.exitCode, tree.size]).toEqual([1, 4]);
    });

    test('names the one that cannot be deleted', async () => {
      const deny = () => {
        throw new MesozooError('NO_AUTH', 'the ACL does not allow it');
      };
      const cluster = clusterWith(deny);
      cluster.replies['znode.delete'] = ({ path }) => (path === '/a/c' ? deny() : {});
      const result = await cluster.run('zk', 'delete', '-r', '/a');
      expect(result.stderr).toContain('/a/c: the ACL does not allow it');
      expect(result.exitCode).toBe(1);
    });

    test('continues if another client has already deleted a znode', async () => {
      const gone = () => {
        throw new MesozooError('NO_NODE');
      };
      const cluster = clusterWith(gone);
      cluster.replies['znode.delete'] = ({ path }) => (path === '/a/c' ? gone() : {});
      const result = await cluster.run('zk', 'delete', '-r', '/a');
      expect(result.exitCode).toBe(0);
      expect(cluster.requests.at(-1)?.request.path).toBe('/a');
    });

    test('deletes nothing if the version does not match', async () => {
      const cluster = clusterWith(() => {
        throw new MesozooError('BAD_VERSION');
      });
      const result = await cluster.run('zk', 'delete', '-r', '-v', '3', '/a');
      expect(result.exitCode).toBe(1);
      expect(cluster.requests.map(({ subject }) => subject)).toEqual(['znode.multi']);
    });
  });

  test('prints an ACL in the syntax that sets it', async () => {
    const cluster = new FakeCluster();
    cluster.replies['znode.acl.get'] = () => ({
      acl: [
        { scheme: 'world', id: 'anyone', permissions: 31 },
        { scheme: 'digest', id: 'me:x', permissions: 3 },
      ],
    });
    expect((await cluster.run('zk', 'acl', '/a')).stdout).toBe(
      'world:anyone:cdrwa\ndigest:me:x:rw\n',
    );
  });
});

describe('zk get', () => {
  test.each([
    ['to a terminal, ends the line', true, 'blue', 'blue\n'],
    ['to a terminal, ends no line twice', true, 'blue\n', 'blue\n'],
    ['to a terminal, makes no line of nothing', true, '', ''],
    ['to a file, writes the data alone', false, 'blue', 'blue'],
  ])('%s', async (_, terminal, data, stdout) => {
    const cluster = new FakeCluster();
    cluster.terminal = terminal;
    cluster.replies['znode.get'] = () => ({ data: Buffer.from(data), stat: {}, zxid: 1 });
    const result = await cluster.run('zk', 'get', '/a');
    expect(result).toMatchObject({ exitCode: 0, stdout });
  });
});
