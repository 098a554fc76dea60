/**
 * Tests reconfiguration through ZooKeeper's shell while a client writes: a member joins, the leader
 * leaves and is stopped, and another member is killed. No acknowledged write may be lost.
 */
import { expect, it } from 'vitest';
import {
  BackgroundWriter,
  formatAddress,
  runReconfig,
  tryCreate,
  useClusterWithJoiningCoord,
} from './joining-coord.ts';
import { javaShell } from './support/java-shell.ts';

const { cluster, fourth, getPort } = useClusterWithJoiningCoord();

/** Extracts the participants' IDs from a configuration in the shell's output. */
function parseParticipants(output: string): number[] {
  return [...output.matchAll(/^server\.(\d+)=.*:participant$/gm)].map(([, id]) => Number(id));
}

it('members join and leave while clients write', async () => {
  const client = await cluster().client();
  expect(await tryCreate(client, '/written')).toBe(true);
  const writer = new BackgroundWriter(client);
  const line = `server.4=127.0.0.1:2888:3888:participant;${formatAddress(fourth().port)}`;

  const added = await runReconfig(getPort(1), '-add', line);
  expect(added).toContain('Committed new configuration:');
  expect(parseParticipants(added)).toEqual([1, 2, 3, 4]);
  await writer.waitForMoreWrites();
  expect(parseParticipants(await javaShell(formatAddress(fourth().port), ['config']))).toEqual([
    1, 2, 3, 4,
  ]);

  const leader = await cluster().leadingCoord();
  const leaving = Number(leader.split('-')[1]);
  const remaining = [1, 2, 3, 4].filter((id) => id !== leaving);
  // Send the request to the leader that is being removed.
  const removed = await runReconfig(getPort(leaving), '-remove', String(leaving));
  expect(removed).toContain('Committed new configuration:');
  expect(parseParticipants(removed)).toEqual(remaining);
  await cluster().kill(leader);
  await writer.waitForMoreWrites();

  // With one of three members killed, writes succeed only if the new member votes.
  const victim = remaining[0]!;
  await cluster().kill(`coord-${victim}`);
  await writer.waitForMoreWrites();
  cluster().start(`coord-${victim}`);
  await writer.waitForMoreWrites();
  await writer.stop();

  const listed = await javaShell(formatAddress(fourth().port), ['ls', '/written']);
  const names = new Set(/^\[(.*)\]$/m.exec(listed)?.[1]?.split(', '));
  expect(writer.acknowledged.filter((name) => !names.has(name))).toEqual([]);
  expect(writer.acknowledged.length).toBeGreaterThan(30);
}, 240_000);

it.each([
  [
    'adding a member that is not running',
    ['-add', 'server.9=127.0.0.1:2888:3888;2999'],
    'No quorum of new config',
  ],
  ['a malformed server line', ['-add', 'server.9=127.0.0.1'], 'Arguments are not valid'],
  ['removing all members', ['-remove', '1,2,3,4'], 'Arguments are not valid'],
  ['a wrong config version', ['-v', 'abc', '-add', 'server.9=h:1:2;3'], 'version No is not valid'],
])(
  '%s is rejected',
  async (_, command, message) => {
    const output = await javaShell(formatAddress(fourth().port), ['reconfig', ...command]);
    expect(output).toContain(message);
  },
  60_000,
);
