import { afterEach, expect, it, vi } from 'vitest';
import { MemberMail } from '../peers/member-mail.ts';
import { Cluster, errorCode, subjects } from '../testing/cluster.ts';
import { Membership } from './membership.ts';

/** What clients wait for an answer, at the most. */
const NOTICED_MS = 4_500;

/** Much longer than an announcement counts. */
const LULL_MS = 20_000;

afterEach(() => vi.restoreAllMocks());

it.each([
  ['a paused follower', 'follower', 'paused', 0],
  ['a paused leader', 'leader', 'paused', 0],
  ['a follower without power', 'follower', 'dead', 0],
  ['a leader without power', 'leader', 'dead', 0],
  ['a follower that is paused in a lull', 'follower', 'paused', LULL_MS],
  ['a leader that is paused in a lull', 'leader', 'paused', LULL_MS],
] as const)('%s soon takes no share of the requests', (_, whom, how, quietMs) => {
  const cluster = new Cluster().ready();
  const client = cluster.client();
  client.ask(subjects.znode('create'), { path: '/a' });
  cluster.run(quietMs);
  const { process } = whom === 'leader' ? cluster.leader()! : cluster.follower();
  if (how === 'paused') process.pause();
  else process.crash('machine');
  cluster.run(NOTICED_MS);
  const answers = Array.from({ length: 40 }, () =>
    client.send(subjects.znode('get'), { path: '/a' }),
  );
  cluster.run(500);
  expect(answers.filter(({ reply }) => reply === undefined)).toEqual([]);
  if (how === 'paused') process.resume();
  else process.start();
  cluster.until('it is back', () => cluster.running().length === 3);
  cluster.until('all take requests', () => cluster.running().every(({ isOffered }) => isOffered));
  expect(errorCode(client.ask(subjects.znode('get'), { path: '/a' }))).toBeUndefined();
});

it.each([1, 2, 3, 4])('who has said nothing of itself in a lull is not silent, seed %i', (seed) => {
  const weighDown = vi.spyOn(MemberMail.prototype, 'weighDown');
  const cluster = new Cluster({ seed }).ready();
  cluster.run(LULL_MS);
  expect(weighDown).not.toHaveBeenCalled();
  const former = cluster.leader()!;
  former.process.crash('process');
  // The next one leads before the first announcements have reached it.
  const heard = vi.spyOn(Membership.prototype, 'heard').mockReturnValue(undefined);
  cluster.run(5);
  cluster.client().ask(subjects.znode('create'), { path: '/a' });
  cluster.run(500);
  heard.mockRestore();
  cluster.run(NOTICED_MS);
  expect(weighDown.mock.calls.map(([member]) => member)).toEqual([former.id]);
});

it('a follower that has died in one lull is not kept alive by the next', () => {
  const goesOn = vi.spyOn(Membership.prototype, 'lullGoesOn');
  const cluster = new Cluster().ready();
  cluster.run(LULL_MS);
  const dead = cluster.follower();
  dead.process.crash('machine');
  cluster.run(LULL_MS);
  goesOn.mockClear();
  cluster.run(2000);
  const atOther = goesOn.mock.contexts[0] as Membership;
  expect(atOther.presenceOf(cluster.leader()!.id).isConnected).toBe(true);
  expect(atOther.presenceOf(dead.id).isConnected).toBe(false);
});
