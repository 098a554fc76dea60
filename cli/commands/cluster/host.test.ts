import { expect, test } from 'vitest';
import type { HostView } from '#protocol/cluster/host-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { FakeCluster } from '../../testing/fake-cluster.ts';
import { findHostWarnings } from './host.ts';

const host = (name: string, coords: number[], masters: number): HostView => ({
  name,
  address: name,
  state: 'up',
  coords,
  masters,
  agents: [],
  tasks: 0,
});
const first = host('first', [1, 2, 3], 2);

test('warns about a host that is a single point of failure, once coords or masters are spread', () => {
  const warnings = (...hosts: HostView[]) => findHostWarnings(hosts);
  const [b, c] = [host('b', [4], 0), host('c', [5], 0)];
  expect(warnings(first, host('agent-only', [], 0))).toEqual([]);
  expect(warnings(first, b)).toEqual([expect.stringMatching(/^Without first no majority/)]);
  const reduced = { ...first, coords: [1] };
  expect(warnings(reduced, b, c)).toEqual([expect.stringMatching(/^Without first no master/)]);
  expect(warnings(reduced, b, { ...c, masters: 1 })).toEqual([]);
});

test.each([
  [['retiring', 'complete'], false],
  [['prepared'], true],
] as const)(
  'a join token is requested after the phases %j of a rotation',
  async (phases, isDoomed) => {
    const cluster = new FakeCluster();
    const remaining = [...phases];
    cluster.replies['host.list'] = () => ({
      hosts: [],
      invitations: 0,
      rotation: { phase: remaining.shift()!, waitingFor: [], stale: [] },
    });
    cluster.replies['host.invite'] = () => ({
      command: `${remaining.length} phases left`,
      token: 'token',
      expiresAtMs: 1,
    });
    const { stdout, stderr } = await cluster.run('host', 'invite');
    expect(stdout).toBe('0 phases left\n');
    expect(stderr.includes('will revoke this join token')).toBe(isDoomed);
  },
);

test('host invite says that the host is packing, and waits for as long as it does', async () => {
  const cluster = new FakeCluster({ skipsWaits: true });
  const { clock } = cluster.connection('mz').ports;
  const packing = new MesozooError('UNAVAILABLE', 'still packing', { missing: 'package' });
  let requests = 0;
  cluster.replies['host.list'] = () => ({ hosts: [], invitations: 0 });
  cluster.replies['host.invite'] = async () => {
    await new Promise<void>((resolve) => clock.after(90_000, resolve));
    if (++requests < 20) throw MesozooError.fromBody(packing.toBody());
    return { command: 'join', token: 'token', expiresAtMs: 1 };
  };
  const { stdout, stderr } = await cluster.run('host', 'invite');
  expect(stdout).toBe('join\n');
  expect(stderr).toMatch(/^Packing mesozoo .*\nRun this command .*\n$/);

  cluster.replies['host.invite'] = () => {
    throw new MesozooError('UNAVAILABLE', 'no supervisor runs', { missing: 'supervisor' });
  };
  expect((await cluster.run('host', 'invite')).stderr).toMatch(/^mesozoo: no supervisor runs/);
});

test('host ls counts no observer as a vote', async () => {
  const cluster = new FakeCluster();
  const hosts = [host('a', [1], 1), host('b', [2], 1), host('c', [3], 1)];
  const lines = ['participant', 'participant', 'observer'].map(
    (role, index) => `server.${index + 1}=h:2888:3888:${role}`,
  );
  cluster.replies['host.list'] = () => ({ hosts, invitations: 0 });
  cluster.replies['znode.get'] = () => ({ data: Buffer.from(lines.join('\n')) }) as never;
  const { stdout, stderr } = await cluster.run('host', 'ls');
  expect(stdout).toContain(' 3(observer) ');
  expect(stderr.match(/(?<=Without )\w(?= no majority)/g)).toEqual(['a', 'b']);
});
