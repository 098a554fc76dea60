import { expect, it } from 'vitest';
import { parseHierarchies } from './mounts.ts';

it('parses controllers that share a mount, of which a container sees only a subtree', () => {
  const mountinfo = [
    '30 25 0:26 /docker/a /cg/cpu,cpuacct rw shared:9 - cgroup cgroup rw,cpu,cpuacct',
    '31 25 0:27 /other /cg/memory rw - cgroup cgroup rw,memory',
    '32 25 0:28 / /cg/version\\0402 rw - cgroup2 none rw,nsdelegate',
  ].join('\n');
  const cgroup = '3:pids:/\n2:memory:/docker/a\n1:cpu,cpuacct:/docker/a/b\n0::/user.slice/a:b\n';
  expect(parseHierarchies(mountinfo, cgroup)).toEqual([
    {
      version: 1,
      controllers: ['cpu', 'cpuacct'],
      top: '/cg/cpu,cpuacct',
      own: '/cg/cpu,cpuacct/b',
    },
    { version: 2, controllers: [], top: '/cg/version 2', own: '/cg/version 2/user.slice/a:b' },
  ]);
});
