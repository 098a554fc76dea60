/**
 * Tests `mesozoo coord …` against a fake cluster, and a data directory that records this process as
 * its supervisor.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { lockDirectory } from '#runtime/storage/directory-lock.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { withJoiningCoord, withoutCoord } from '#supervisor/coords/local.ts';
import { mergeCoordStatuses, parseConfiguration } from '#supervisor/coords/members.ts';
import { readStartTime } from '#supervisor/core/process-identity.ts';
import { FakeCluster } from '../testing/fake-cluster.ts';

const line = (number: number, role = 'participant') =>
  `server.${number}=127.0.0.1:2888:3888:${role};127.0.0.1:${2180 + number}`;
const configuration = (...lines: readonly string[]) => [...lines, 'version=b'].join('\n');
const view = (id: number, role: string, decidedUpTo: number) => ({
  id,
  role,
  decidedUpTo,
  ballot: 1,
  zxid: decidedUpTo,
});

let cluster: FakeCluster;
let members: string[];
let path: string;
let data: DataDirectory;

/** Acts as a quorum that applies every reconfiguration. */
function applyReconfig({ joining, leaving }: Record<string, unknown>): object {
  if (typeof joining === 'string')
    members = [...new Set([...members, joining.replace(/^guessed\.|;.*/g, '')])];
  members = members.filter((each) => !each.startsWith(`server.${String(leaving)}=`));
  return { data: configuration(...members), stat: {}, zxid: 1 };
}

beforeEach(() => {
  path = mkdtempSync(join(tmpdir(), 'mesozoo-coord-'));
  data = new DataDirectory(path);
  data.openCluster(3);
  cluster = new FakeCluster();
  members = [line(1), line(2), line(3)];
  cluster.replies['znode.get'] = () => ({ data: configuration(...members) });
  cluster.replies['znode.reconfig'] = applyReconfig;
  cluster.replies['cluster.state'] = () => ({
    coords: [view(1, 'leading', 20), view(2, 'following', 17), view(4, 'following', 20)],
  });
});
afterEach(() => rmSync(path, { recursive: true }));

function supervise(): void {
  const startedAt = readStartTime(process.pid) ?? '';
  const supervisor = { pid: process.pid, startedAt };
  data.recordProcesses({
    supervisor,
    natsUrl: 'nats://127.0.0.1:7222',
    portOffset: 10,
    children: [],
  });
}
const coord = (...args: string[]) => cluster.run('coord', ...args, '--data', path);
const reconfigurations = () =>
  cluster.requests.filter(({ subject }) => subject.endsWith('znode.reconfig'));

describe('mesozoo coord', () => {
  it('lists members, non-members and members that do not respond', async () => {
    const { exitCode, stdout } = await coord();
    expect(exitCode).toBe(0);
    expect(stdout.split('\n').map((text) => text.trim().split(/ {2,}/))).toEqual([
      ['COORD', 'ROLE', 'ZOOKEEPER CLIENTS', 'SLOT', 'BEHIND'],
      ['1', 'leading', '127.0.0.1:2181', '20', '0'],
      ['2', 'following', '127.0.0.1:2182', '17', '3'],
      ['3', 'no answer', '127.0.0.1:2183', '-', '-'],
      ['4', 'no vote', '-', '20', '0'],
      [''],
    ]);
  });

  it('prints the same as JSON', async () => {
    const { stdout } = await coord('--json');
    expect(JSON.parse(stdout)[1]).toEqual({
      number: 2,
      role: 'following',
      clients: '127.0.0.1:2182',
      slot: 17,
      lag: 3,
    });
  });

  it('does not guess roles without a master, or votes without a configuration', () => {
    expect(mergeCoordStatuses(parseConfiguration(line(1)), undefined)[0]?.role).toBe('unknown');
    expect(mergeCoordStatuses([], [view(1, 'leading', 1)])[0]?.role).toBe('leading');
    expect(
      mergeCoordStatuses(parseConfiguration(line(1, 'observer')), [view(1, 'following', 1)]),
    ).toEqual([expect.objectContaining({ role: 'observer' })]);
  });
});

describe('mesozoo coord add', () => {
  it('assigns the next number and port, reuses the host name, and records the coord', async () => {
    supervise();
    const { exitCode, stdout } = await coord('add');
    expect({ exitCode, stdout }).toEqual({
      exitCode: 0,
      stdout: 'coord 4 has joined; members: 1, 2, 3, 4\n',
    });
    expect(cluster.addresses).toEqual(['nats://127.0.0.1:7222 mz']);
    expect(reconfigurations()[0]?.request.joining).toBe(
      'guessed.server.4=127.0.0.1:2888:3888:participant;127.0.0.1:2194',
    );
    expect(data.readCoords()).toEqual({ present: [1, 2, 3, 4], lastNumber: 4 });
  });

  it('adds an observer', async () => {
    supervise();
    expect((await coord('add', '--observer')).exitCode).toBe(0);
    expect(reconfigurations()[0]?.request.joining).toContain(':observer;');
    const both = await coord('add', '--observer', '--server', line(5));
    expect(both.exitCode).toBe(2);
    expect(both.stderr).toContain('observer;HOST:PORT');
  });

  it('resumes with the coord of an interrupted command', async () => {
    supervise();
    data.recordCoords({ present: [1, 2, 3, 4], lastNumber: 4, joining: 4 });
    expect((await coord('add')).stdout).toContain('coord 4 has joined');
    expect(data.readCoords()).toEqual({ present: [1, 2, 3, 4], lastNumber: 4 });
  });

  it('waits for a coord that is starting', async () => {
    supervise();
    let attempts = 0;
    cluster.replies['znode.reconfig'] = (request) => {
      attempts += 1;
      if (attempts < 3) throw new MesozooError('NEW_CONFIG_NO_QUORUM');
      return applyReconfig(request);
    };
    expect((await coord('add')).exitCode).toBe(0);
    expect(attempts).toBe(3);
  });

  it('rolls back the record if the reconfiguration is rejected', async () => {
    supervise();
    cluster.replies['znode.reconfig'] = () => {
      throw new MesozooError('RECONFIG_DISABLED');
    };
    const { exitCode, stderr } = await coord('add');
    expect(exitCode).toBe(1);
    expect(stderr).toContain('reconfigEnabled');
    expect(data.readCoords().present).toEqual([1, 2, 3]);
  });

  it('needs a supervisor, or --server for a coord that is already running', async () => {
    const refused = await coord('add');
    expect(refused.exitCode).toBe(1);
    expect(refused.stderr).toMatch(/no supervisor is running from .*--data DIR.*--server/);
    expect((await coord('add', '--server', line(4))).stdout).toContain('members: 1, 2, 3, 4');
    expect((await coord('add', '--server', 'four')).exitCode).toBe(2);
    expect(data.readCoords().present).toEqual([1, 2, 3]);
  });

  it.runIf(process.platform === 'linux')(
    'refuses to run concurrently with another change',
    async () => {
      supervise();
      const unlock = await lockDirectory(data.resolve('logs'));
      expect((await coord('add')).stderr).toContain('another "mesozoo coord"');
      unlock();
      expect(reconfigurations()).toEqual([]);
    },
  );
});

describe('mesozoo coord remove', () => {
  it('removes the coord from the quorum and the record, and does not reuse its number', async () => {
    supervise();
    expect((await coord('remove', '3')).stdout).toBe('coord 3 has left; members: 1, 2\n');
    expect(data.readCoords()).toEqual({ present: [1, 2], lastNumber: 3 });
    expect((await coord('add')).stdout).toContain('coord 4 has joined; members: 1, 2, 4');
  });

  it('stops the process of a coord that an earlier command has removed', async () => {
    supervise();
    members = [line(1), line(2)];
    expect((await coord('remove', '3')).stdout).toBe('coord 3 has left; members: 1, 2\n');
    expect(reconfigurations()).toEqual([]);
    expect(data.readCoords().present).toEqual([1, 2]);
  });

  it('leaves the local coords alone if the options name another cluster', async () => {
    supervise();
    const there = ['--nats', 'nats://127.0.0.1:9'];
    expect((await coord('remove', '3', ...there)).exitCode).toBe(0);
    expect(data.readCoords().present).toEqual([1, 2, 3]);
  });

  it.each([
    ['an unknown number', '9', 1, /no coord 9: the members are 1, 2, 3/],
    ['a non-numeric argument', 'x', 2, /from 1 to 255/],
    ['a number out of range', '256', 2, /from 1 to 255/],
  ])('refuses %s', async (_what, given, exitCode, message) => {
    supervise();
    const refused = await coord('remove', given);
    expect(refused.exitCode).toBe(exitCode);
    expect(refused.stderr).toMatch(message);
    expect(reconfigurations()).toEqual([]);
  });

  it('refuses to remove the last coord, or one that the majority needs', async () => {
    supervise();
    cluster.replies['znode.reconfig'] = () => {
      throw new MesozooError('NEW_CONFIG_NO_QUORUM');
    };
    expect((await coord('remove', '1')).stderr).toMatch(/without coord 1 no majority/);
    members = [line(1), line(2, 'observer')];
    expect((await coord('remove', '1')).stderr).toContain('the last voting member');
    expect(data.readCoords().present).toEqual([1, 2, 3]);
  });
});

describe('the record of desired coords', () => {
  it('assigns each number once, up to the maximum', () => {
    expect(withJoiningCoord({ present: [1], lastNumber: 3 })).toEqual({
      present: [1, 4],
      lastNumber: 4,
      joining: 4,
    });
    expect(() => withJoiningCoord({ present: [1], lastNumber: 255 })).toThrow('255');
  });

  it('forgets a joining coord when it is removed', () => {
    expect(withoutCoord({ present: [1, 4], lastNumber: 4, joining: 4 }, 4)).toEqual({
      present: [1],
      lastNumber: 4,
    });
    expect(withoutCoord({ present: [1, 2, 4], lastNumber: 4, joining: 4 }, 2)).toEqual({
      present: [1, 4],
      lastNumber: 4,
      joining: 4,
    });
  });
});
