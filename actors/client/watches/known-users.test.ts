/** Runs against three real coords, in virtual time. */
import { expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SimulatedProcess } from '#simulation/world/process.ts';
import { CLUSTER, Cluster, SYSTEM_DIGEST } from '../../coord/testing/cluster.ts';
import type { Actor } from '../../ports/actor.ts';
import { RemovedNames } from '../../shared/auth/removed-names.ts';
import { SessionClient } from '../session/session-client.ts';
import { followUsers, type Users } from './known-users.ts';

const record = { account: 'a', groups: [], nonce: '', addedAtMs: 0 };
const encodeUser = (isOperator: boolean) => JSON.stringify({ ...record, isOperator });

function setUp() {
  const cluster = new Cluster().ready();
  const process = new SimulatedProcess<Actor & { client: SessionClient }>({
    world: cluster.world,
    name: 'follower',
    inboxPrefix: '_INBOX',
    create(ports) {
      const options = { cluster: CLUSTER, timeoutMs: 4_000, reopen: true, digest: SYSTEM_DIGEST };
      const client = new SessionClient(ports, options);
      const nothing = () => undefined;
      return { client, start: () => client.open(), endTurn: nothing, stop: (done) => done() };
    },
  });
  process.start();
  cluster.until('it is connected', () => process.actor?.client.state === 'connected');
  const { client } = process.actor!;
  const write = (name: 'create' | 'set', paths: readonly string[], data = '') => {
    let answered = 0;
    for (const path of paths)
      client.request(name, { path, data }, (result) => {
        if (!result.ok) throw result.error;
        answered += 1;
      });
    cluster.until('they are written', () => answered === paths.length);
  };
  const reported: Users[] = [];
  const follow = () => followUsers(client, (users) => reported.push(users));
  return { cluster, client, write, reported: reported, follow };
}

test('users are reported as they are added and changed, and an invalid record is omitted', () => {
  const { cluster, write, reported, follow } = setUp();
  follow();
  cluster.until('it knows that there is none', () => reported.at(-1)?.size === 0);
  write('create', [treePaths.users]);
  write('create', [`${treePaths.users}/odd`], '{');
  write('create', [`${treePaths.users}/ada`], encodeUser(false));
  cluster.until('it knows her', () => reported.at(-1)!.has('ada'));
  write('set', [`${treePaths.users}/ada`], encodeUser(true));
  cluster.until('it knows of the change', () => reported.at(-1)!.get('ada')!.isOperator);
  expect([...reported.at(-1)!.keys()]).toEqual(['ada']);
});

test('the maximum number of users is reported as a whole, never in part', () => {
  const { cluster, write, reported, follow } = setUp();
  write('create', [treePaths.users]);
  for (let first = 0; first < limits.users; first += 100) {
    const paths = Array.from({ length: 100 }, (_, index) => `${treePaths.users}/${first + index}`);
    write('create', paths, encodeUser(false));
  }
  follow();
  cluster.until('it has read them', () => reported.length > 0);
  expect(reported.map(({ size }) => size)).toEqual([limits.users]);
});

test('a user whose record expires is never unknown, and can be added again', () => {
  const { cluster, client, write } = setUp();
  const path = `${treePaths.users}/ada`;
  write('create', [treePaths.users, path], encodeUser(false));
  const states: string[] = [];
  followUsers(client, (users, expired) => {
    const absence = expired.has('ada') ? 'expired' : 'unknown';
    states.push(users.has('ada') ? 'recorded' : absence);
  });
  cluster.until('it knows her', () => states.length > 0);
  const names = new RemovedNames();
  names.add('ada');
  // In this order, the event of the deletion comes first.
  const operations = [
    { op: 'delete' as const, path },
    { op: 'create' as const, path: treePaths.removedUsers, data: JSON.stringify(names) },
  ];
  client.request('multi', { operations }, () => undefined);
  cluster.until('she has expired', () => states.at(-1) === 'expired');
  write('create', [path], encodeUser(false));
  cluster.until('she is back', () => states.at(-1) === 'recorded');
  expect(states).not.toContain('unknown');
});
