import { afterEach, expect, it, vi } from 'vitest';
import { PeerTransport } from '../peers/peer-transport.ts';
import { Cluster, errorCode, subjects } from '../testing/cluster.ts';
import { MembershipManager } from './membership.ts';

/** The longest time for which requests may be lost. */
const NOTICED_MS = 4_500;

/** Much longer than an announcement is valid. */
const QUIESCENT_MS = 20_000;

afterEach(() => vi.restoreAllMocks());

it.each([
  ['a paused follower', 'follower', 'paused', 0],
  ['a paused leader', 'leader', 'paused', 0],
  ['a follower without power', 'follower', 'dead', 0],
  ['a leader without power', 'leader', 'dead', 0],
  ['a follower that is paused during quiescence', 'follower', 'paused', QUIESCENT_MS],
  ['a leader that is paused during quiescence', 'leader', 'paused', QUIESCENT_MS],
] as const)('%s is soon evicted from the queue group', (_, whom, how, quietMs) => {
  const cluster = new Cluster().ready();
  const client = cluster.client();
  client.request(subjects.znode('create'), { path: '/a' });
  cluster.run(quietMs);
  const { process } = whom === 'leader' ? cluster.leader()! : cluster.follower();
  if (how === 'paused') process.pause();
  else process.crash('host');
  cluster.run(NOTICED_MS);
  const answers = Array.from({ length: 40 }, () =>
    client.send(subjects.znode('get'), { path: '/a' }),
  );
  cluster.run(500);
  expect(answers.filter(({ reply }) => reply === undefined)).toEqual([]);
  if (how === 'paused') process.resume();
  else process.start();
  cluster.until('it is back', () => cluster.running().length === 3);
  cluster.until('all take requests', () => cluster.running().every(({ isServing }) => isServing));
  expect(errorCode(client.request(subjects.znode('get'), { path: '/a' }))).toBeUndefined();
});

it.each([1, 2, 3, 4])(
  'a member that does not announce itself during quiescence is not evicted, seed %i',
  (seed) => {
    const evict = vi.spyOn(PeerTransport.prototype, 'evictStalledMember');
    const cluster = new Cluster({ seed }).ready();
    cluster.run(QUIESCENT_MS);
    expect(evict).not.toHaveBeenCalled();
    const former = cluster.leader()!;
    former.process.crash('process');
    // The next leader is elected before any announcement has reached it.
    const onAnnouncement = vi
      .spyOn(MembershipManager.prototype, 'onAnnouncement')
      .mockReturnValue(undefined);
    cluster.run(5);
    cluster.client().request(subjects.znode('create'), { path: '/a' });
    cluster.run(500);
    onAnnouncement.mockRestore();
    cluster.run(NOTICED_MS);
    expect(evict.mock.calls.map(([member]) => member)).toEqual([former.id]);
  },
);

it('a follower that died during quiescence is not kept alive when quiescence resumes', () => {
  const onContinued = vi.spyOn(MembershipManager.prototype, 'onQuiescenceContinued');
  const cluster = new Cluster().ready();
  cluster.run(QUIESCENT_MS);
  const dead = cluster.follower();
  dead.process.crash('host');
  cluster.run(QUIESCENT_MS);
  onContinued.mockClear();
  cluster.run(2000);
  const atOther = onContinued.mock.contexts[0] as MembershipManager;
  expect(atOther.getPresence(cluster.leader()!.id).isConnected).toBe(true);
  expect(atOther.getPresence(dead.id).isConnected).toBe(false);
});
