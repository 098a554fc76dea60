/**
 * Tests observers through ZooKeeper's shell while a client writes: a coord joins as an observer, is
 * killed, and is promoted, and the leader is demoted. Writes must continue, and no acknowledged
 * write may be lost.
 */
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { pause } from '../cluster/harness.ts';
import {
  BackgroundWriter,
  formatAddress,
  runReconfig,
  tryCreate,
  useClusterWithJoiningCoord,
} from './joining-coord.ts';
import { javaShell } from './support/java-shell.ts';

const { cluster, fourth, getPort } = useClusterWithJoiningCoord();

const formatServerLine = (member: number, role: string) =>
  `server.${member}=127.0.0.1:2888:3888:${role};${formatAddress(getPort(member))}`;

/** Summarizes a configuration, for example as `1 2 3 4o` if member 4 is an observer. */
function summarizeRoles(output: string): string {
  return [...output.matchAll(/^server\.(\d+)=.*:(participant|observer)\b/gm)]
    .map(([, id, role]) => (role === 'observer' ? `${id}o` : id))
    .join(' ');
}

async function sendFourLetterWord(word: string, member: number): Promise<string> {
  const socket = connect(getPort(member), '127.0.0.1');
  socket.write(word);
  return text(socket);
}

/** Each try starts a JVM, and the timeout also ends a try. */
const shellPollOptions = { timeout: 180_000 };
const leadingMember = async () => Number((await cluster().leadingCoord()).split('-')[1]);

/** Waits until the leader's `mntr` output contains the line. */
async function waitForLeaderMetric(line: string): Promise<void> {
  while (!(await sendFourLetterWord('mntr', await leadingMember())).includes(`\n${line}\n`))
    await pause(100);
}

it('an observer serves reads and forwards writes, and members change roles in both directions', async () => {
  const client = await cluster().client();
  expect(await tryCreate(client, '/written')).toBe(true);
  const writer = new BackgroundWriter(client);

  const added = await runReconfig(getPort(1), '-add', formatServerLine(4, 'observer'));
  expect(added).toContain('Committed new configuration:');
  expect(summarizeRoles(added)).toBe('1 2 3 4o');
  await expect
    .poll(
      async () => summarizeRoles(await javaShell(formatAddress(fourth().port), ['config'])),
      shellPollOptions,
    )
    .toBe('1 2 3 4o');
  expect(await sendFourLetterWord('srvr', 4)).toContain('\nMode: observer\n');
  expect(await sendFourLetterWord('mntr', 4)).toContain('\nzk_server_state\tobserver\n');
  expect(await sendFourLetterWord('conf', 4)).toContain(
    `server.4=${formatAddress(fourth().port)}:observer\n`,
  );
  await waitForLeaderMetric('zk_synced_observers\t1');
  await waitForLeaderMetric('zk_learners\t3');
  await waitForLeaderMetric('zk_quorum_size\t3');
  const adminUrl = cluster().adminUrls[(await leadingMember()) - 1];
  const runAdminCommand = async (name: string) =>
    (await fetch(`${adminUrl}/commands/${name}`)).json();
  await expect
    .poll(() => runAdminCommand('observers'))
    .toMatchObject({
      synced_observers: 1,
      observers: [{ sid: 4 }],
    });
  expect(
    Object.keys(
      ((await runAdminCommand('voting_view')) as { current_config: object }).current_config,
    ),
  ).toEqual(['1', '2', '3']);

  expect(await javaShell(formatAddress(fourth().port), ['create', '/through', 'it'])).toContain(
    'Created /through',
  );
  await expect
    .poll(() => javaShell(formatAddress(getPort(1)), ['get', '/through']), shellPollOptions)
    .toMatch(/^it$/m);

  await fourth().kill();
  await writer.waitForMoreWrites();
  await waitForLeaderMetric('zk_synced_observers\t0');
  const lastAcknowledged = writer.acknowledged.at(-1)!;
  fourth().restart();
  await waitForLeaderMetric('zk_synced_observers\t1');
  while (
    !(await javaShell(formatAddress(fourth().port), ['ls', '/written'])).includes(lastAcknowledged)
  )
    await pause(100);

  // With two participants and two observers, only the participants form the quorum.
  const former = await leadingMember();
  const others = [1, 2, 3].filter((id) => id !== former);
  const demoted = await runReconfig(getPort(former), '-add', formatServerLine(former, 'observer'));
  expect(summarizeRoles(demoted)).toBe(
    [1, 2, 3, 4].map((id) => (others.includes(id) ? id : `${id}o`)).join(' '),
  );
  await writer.waitForMoreWrites();
  await expect.poll(() => sendFourLetterWord('srvr', former)).toContain('\nMode: observer\n');

  const promoted = await runReconfig(getPort(4), '-add', formatServerLine(4, 'participant'));
  expect(summarizeRoles(promoted)).toBe(
    [1, 2, 3, 4].map((id) => (id === former ? `${id}o` : id)).join(' '),
  );
  // With one of three participants killed, writes succeed only if the former observer votes.
  await cluster().kill(`coord-${others[0]}`);
  await writer.waitForMoreWrites();
  await expect.poll(() => sendFourLetterWord('srvr', 4)).toMatch(/\nMode: (leader|follower)\n/);
  cluster().start(`coord-${others[0]}`);

  const removed = await runReconfig(getPort(4), '-remove', String(former));
  expect(summarizeRoles(removed)).toBe([...others, 4].join(' '));
  await writer.waitForMoreWrites();
  await writer.stop();
  const listed = await javaShell(formatAddress(fourth().port), ['ls', '/written']);
  const names = new Set(/^\[(.*)\]$/m.exec(listed)?.[1]?.split(', '));
  expect(writer.acknowledged.filter((name) => !names.has(name))).toEqual([]);
}, 240_000);
