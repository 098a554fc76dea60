import { describe, expect, it } from 'vitest';
import type { MemberId, Slot } from '#protocol/core/ids.ts';
import { silentLog } from '../../testing/silent-log.ts';
import { Cluster, subjects } from '../testing/cluster.ts';
import { DigestChecker, SLOTS_BETWEEN_DIGESTS } from './digest-check.ts';
import {
  decodePeerMessage,
  encodePeerMessage,
  isPeerMessage,
  type PeerMessage,
} from './peer-messages.ts';

const [one, two, three] = [1, 2, 3] as MemberId[] as [MemberId, MemberId, MemberId];
const slot = (number: number) => (number * SLOTS_BETWEEN_DIGESTS) as Slot;
const report = (from: MemberId, at: Slot, digest: string, format = 1) =>
  ({ type: 'digestReport', from, slot: at, format, digest }) as const;

function createChecker(member = one, voters = [one, two, three]) {
  const errors: unknown[] = [];
  const log = { ...silentLog, error: (_: string, fields?: object) => errors.push(fields) };
  const members = () => voters;
  return { errors, checker: new DigestChecker({ member, log, members, format: 1 }) };
}

const diverged = expect.objectContaining({
  code: 'STATE_DIVERGED',
  message: expect.stringMatching(/slot 256: .* mine, .* theirs/) as string,
}) as Error;

describe('the digest check', () => {
  it('reports at a fixed slot interval, and only the latest digest', () => {
    const { checker: own } = createChecker();
    own.onApplied((slot(1) - 1) as Slot, () => 'must not be called');
    expect(own.takeReport()).toBeUndefined();
    own.onApplied(slot(1), () => 'a');
    own.onApplied(slot(2), () => 'b');
    expect(own.takeReport()).toEqual(report(one, slot(2), 'b'));
    expect(own.takeReport()).toBeUndefined();
  });

  it('logs nothing if the digests agree, in any order', () => {
    const { checker: own, errors } = createChecker();
    own.onReport(report(two, slot(1), 'a'));
    own.onApplied(slot(1), () => 'a');
    own.onReport(report(three, slot(1), 'a'));
    expect(errors).toEqual([]);
  });

  it("stops a member whose digest differs from a majority's", () => {
    const { checker: own } = createChecker();
    own.onApplied(slot(2), () => 'mine');
    own.onReport(report(two, slot(2), 'theirs'));
    expect(() => own.onReport(report(three, slot(2), 'theirs'))).toThrow(diverged);
  });

  it('does not take two of four members for a majority', () => {
    const four = 4 as MemberId;
    const { checker: own, errors } = createChecker(one, [one, two, three, four]);
    own.onApplied(slot(2), () => 'mine');
    own.onReport(report(two, slot(2), 'theirs'));
    own.onReport(report(three, slot(2), 'theirs'));
    expect(errors).toHaveLength(2);
    expect(() => own.onReport(report(four, slot(2), 'theirs'))).toThrow(diverged);
  });

  it('stops an observer that differs from the members, and does not count its digest', () => {
    const observer = 4 as MemberId;
    const { checker: observing } = createChecker(observer);
    observing.onApplied(slot(2), () => 'mine');
    observing.onReport(report(two, slot(2), 'theirs'));
    expect(() => observing.onReport(report(three, slot(2), 'theirs'))).toThrow(diverged);
    const { checker: own, errors } = createChecker();
    own.onApplied(slot(2), () => 'mine');
    own.onReport(report(two, slot(2), 'theirs'));
    own.onReport(report(observer, slot(2), 'theirs'));
    expect(errors).toHaveLength(2);
  });

  it('also stops a member whose own digest comes last', () => {
    const { checker: own } = createChecker();
    own.onReport(report(two, slot(2), 'theirs'));
    own.onReport(report(three, slot(2), 'theirs'));
    expect(() => own.onApplied(slot(2), () => 'mine')).toThrow(diverged);
  });

  it('only logs the difference on a member of the majority', () => {
    const { checker: own, errors } = createChecker();
    own.onApplied(slot(2), () => 'mine');
    own.onReport(report(two, slot(2), 'mine'));
    own.onReport(report(three, slot(2), 'theirs'));
    expect(errors).toEqual([{ slot: slot(2), digests: { 1: 'mine', 2: 'mine', 3: 'theirs' } }]);
  });

  it('ignores digests of another format, and of members without a vote', () => {
    const { checker: own, errors } = createChecker();
    own.onApplied(slot(2), () => 'mine');
    own.onReport(report(two, slot(2), 'theirs', 2));
    own.onReport(report(three, slot(2), 'theirs', 2));
    own.onReport(report(4 as MemberId, slot(2), 'theirs'));
    own.onReport(report(5 as MemberId, slot(2), 'theirs'));
    expect(errors).toEqual([]);
  });

  it('discards old digests', () => {
    const { checker: own, errors } = createChecker();
    for (let number = 1; number <= 65; number++) own.onApplied(slot(number), () => 'mine');
    own.onReport(report(two, slot(1), 'theirs'));
    own.onReport(report(three, slot(1), 'theirs'));
    expect(errors).toEqual([]);
  });
});

describe('in a cluster', () => {
  const write = (cluster: Cluster, count: number) => {
    const client = cluster.client();
    for (let index = 0; index < count; index++)
      client.request(subjects.znode('set'), { path: '/', data: `${index}` });
    cluster.waitForAgreement();
    return client;
  };

  it('every member reports its digest to the others', () => {
    const cluster = new Cluster().ready();
    const client = cluster.client();
    const heard: PeerMessage[] = [];
    client.listen(subjects.quorumAll(), (payload) => {
      if (isPeerMessage(payload)) heard.push(decodePeerMessage(payload));
    });
    write(cluster, SLOTS_BETWEEN_DIGESTS);
    const digests = heard.filter((message) => message.type === 'digestReport');
    expect(digests.map(({ from }) => from).sort()).toEqual([1, 2, 3]);
    expect(new Set(digests.map(({ digest }) => digest)).size).toBe(1);
  });

  it('a member that differs from the two others stops and reports both digests', () => {
    const cluster = new Cluster().ready();
    const client = write(cluster, SLOTS_BETWEEN_DIGESTS);
    const format = 1;
    const lie = (from: MemberId) => ({ ...report(from, slot(1), 'f'.repeat(16)), format });
    const [victim] = cluster.members;
    for (const from of [two, three])
      client.send(subjects.quorumMember(victim!.id), encodePeerMessage(lie(from)));
    expect(() => cluster.run(100)).toThrow(/this member has [0-9a-f]{16}, a majority has f{16}/);
    expect(victim!.process.isRunning).toBe(false);
  });
});
