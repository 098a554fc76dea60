import { describe, expect, test } from 'vitest';
import { remarksOn } from '../../../cli/commands/cluster/machines.ts';
import { readToken, tokenOf } from '../../../protocol/cluster/invitation.ts';
import { machineAddress, machineName } from '../../../protocol/cluster/machine-api.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { nameFromHost } from '../join/enrolment.ts';
import { surplusOf } from '../own-coords.ts';
import { viewOf } from './departure.ts';
import {
  type Applicant,
  isAgentOf,
  type Machine,
  type Roster,
  rosterSchema,
  withApplicant,
  withInvitation,
  withLeaving,
} from './roster.ts';

const HOUR_MS = limits.invitationMs;
const keyOf = (word: string) => word.padEnd(43, '_');
const machine = (name: string, coords: number[], masters: number): Machine => ({
  id: `${name}-000000`,
  name,
  address: name,
  portOffset: 0,
  publicKey: keyOf(name),
  isTrusted: coords.length + masters > 0,
  coords,
  masters,
  agents: 1,
});
const first = machine('first', [1, 2, 3], 2);
const rosterOf = (...machines: Machine[]) => rosterSchema.parse({ machines, coordsGiven: 3 });
const invited = (roster: Roster, id: string, kind = {}, nowMs = 0) =>
  withInvitation(
    roster,
    { id, coord: false, master: false, expiresAtMs: nowMs + HOUR_MS, isUsed: false, ...kind },
    nowMs,
  );
const applicant = (key: string, invitation: string, more: Partial<Applicant> = {}): Applicant => ({
  invitation,
  name: 'gpu',
  insistsOnName: false,
  random: 'abcdef',
  address: '10.0.0.2',
  portOffset: 0,
  publicKey: keyOf(key),
  ...more,
});

describe('an invitation', () => {
  const roster = invited(rosterOf(first), 'one');

  test('holds for an hour', () => {
    expect(withApplicant(roster, applicant('a', 'one'), HOUR_MS - 1).hasJoined).toBe(true);
    expect(() => withApplicant(roster, applicant('a', 'one'), HOUR_MS)).toThrow(/older than/);
  });

  test('holds for one machine, which may ask again at any time', () => {
    const joined = withApplicant(roster, applicant('a', 'one'), 1);
    expect(() => withApplicant(joined, applicant('b', 'one'), 2)).toThrow(/another machine/);
    expect(withApplicant(joined, applicant('a', 'one'), 9 * HOUR_MS)).toBe(joined);
  });

  test('lets no machine in again that was taken out', () => {
    const left = { ...withApplicant(roster, applicant('a', 'one'), 1), machines: [first] };
    expect(() => withApplicant(left, applicant('a', 'one'), 2)).toThrow(/has used/);
  });

  test("is not made up for by a key that is the cluster's", () => {
    expect(() => withApplicant(roster, applicant('first', 'other'), 1)).toThrow(/no such/);
    expect(() => withApplicant(roster, applicant('first', 'one'), 1)).toThrow(/is first/);
  });

  test('says what the machine may be, and gives each coord a new number', () => {
    const more = invited(invited(roster, 'two', { coord: true }), 'three', { master: true });
    const joined = ['one', 'two', 'three'].reduce(
      (former, id) => withApplicant(former, applicant(id, id), 1),
      more,
    );
    expect(joined.machines.slice(1)).toMatchObject([
      { name: 'gpu', isTrusted: false, coords: [], masters: 0 },
      { name: 'gpu-2', isTrusted: true, coords: [4], masters: 0 },
      { name: 'gpu-3', isTrusted: true, coords: [], masters: 1 },
    ]);
  });

  test('is not used up by a name that is taken, or by a coord without ports', () => {
    const named = applicant('a', 'one', { name: 'first', insistsOnName: true });
    expect(() => withApplicant(roster, named, 1)).toThrow(/another --name/);
    const busy = applicant('a', 'one', { portProblem: 'port 4222' });
    const forCoord = invited(rosterOf(first), 'one', { coord: true });
    expect(() => withApplicant(forCoord, busy, 1)).toThrow(/port 4222/);
    expect(withApplicant(roster, busy, 1).hasJoined).toBe(true);
  });

  test('is one of a bounded number, and a full roster fits its znode', () => {
    let full = rosterOf();
    const long = { name: 'n'.repeat(32), address: `${'a'.repeat(249)}.org` };
    const id = (index: number) => String(index).padStart(64, '0');
    for (let index = 0; index < limits.machines; index += 1)
      full = withApplicant(invited(full, id(index)), applicant(`${index}`, id(index), long), 1);
    for (let index = 0; index < limits.machines; index += 1) full = invited(full, id(-1 - index));
    expect(() => invited(full, 'more')).toThrow(/are open/);
    expect(() => withApplicant(full, applicant('more', id(-1)), 1)).toThrow(/takes no more/);
    expect(JSON.stringify(full).length).toBeLessThan(limits.znodeDataBytes);
    expect(invited(full, 'later', {}, 26 * HOUR_MS).invitations).toHaveLength(1);
  });
});

test('a machine leaves only where a coord and a master stay', () => {
  const roster = rosterOf(first, machine('b', [4], 0), machine('c', [], 1));
  expect(() => withLeaving(roster, 'nobody', false)).toThrow(/no machine nobody/);
  const leaving = withLeaving(roster, 'first', true);
  expect(() => withLeaving(leaving, 'b', false)).toThrow(/no coord would be left/);
  expect(() => withLeaving(leaving, 'c', false)).toThrow(/no master would be left/);
  expect(withLeaving(leaving, 'first', false).machines[0]?.leaving).toEqual({ now: true });
});

test.each([
  ['two machines', [[4]], [1, 2, 3, 4], []],
  ['three', [[4], [5]], [1, 2, 3, 4, 5], [2, 3]],
  ['three, of which one is no member yet', [[4], [5]], [1, 2, 3, 4], []],
  ['three, after one has been taken out', [[4], [5]], [1, 3, 4, 5], [3]],
  ['five', [[4], [5], [6], [7]], [1, 2, 3, 4, 5, 6, 7], []],
])('coords that the first machine gives up: %s', (_, others, voters, surplus) => {
  const machines = [first, ...others.map((coords) => machine(`m${coords}`, coords, 0))];
  const members = voters.map((number) => ({ number, votes: true }));
  expect(surplusOf(first, { machines }, members)).toEqual(surplus);
});

test('it is said which machine the cluster cannot do without, once it is spread', () => {
  const remarks = (...machines: Machine[]) => remarksOn(machines.map((each) => viewOf(each, [])));
  const [b, c] = [machine('b', [4], 0), machine('c', [5], 0)];
  expect(remarks(first, machine('agent-only', [], 0))).toEqual([]);
  expect(remarks(first, b)).toEqual([expect.stringMatching(/^Without first no majority/)]);
  const shed = { ...first, coords: [1] };
  expect(remarks(shed, b, c)).toEqual([expect.stringMatching(/^Without first no master/)]);
  expect(remarks(shed, b, { ...c, masters: 1 })).toEqual([]);
});

test.each([
  ['b-000000-M12345678-S0', false, true],
  ['b-000000-0123456789abcdef-S0', false, true],
  ['b-000000-ffffff-M12345678-S0', false, false],
  ['agent-12-0123456789abcdef-S0', true, true],
  ['agent-12-0123456789abcdef', true, true],
  ['agent-1-x-123456-M12345678-S0', true, false],
])('whose agent %s is', (agentId, isFirst, isOwn) => {
  expect(isAgentOf({ id: 'b-000000' }, isFirst, agentId)).toBe(isOwn);
});

test.each(['GPU_7.lab.org', 'agent-1', 'agent', '', '---', 'ü'.repeat(70), 'x'.repeat(70)])(
  'the host %j has a name that is taken',
  (host) => expect(machineName.safeParse(nameFromHost(host)).success).toBe(true),
);

test.each(['10.0.0.1:4222', '0.0.0.0', '10.0.0', 'a b', '-a', '$(id)', ''])(
  '%j is no address',
  (address) => expect(machineAddress.safeParse(address).success).toBe(false),
);

test.each(['10.0.0.1', 'fd00::1', 'head.lab.org'])('a token for %s is read again', (host) => {
  const token = { secret: 's'.repeat(22), key: keyOf('-'), host, port: 4224 };
  expect(readToken(` ${tokenOf(token)}\n`)).toEqual(token);
  expect(() => readToken(tokenOf(token).replace('ss', 's'))).toThrow(/^that is no whole/);
});
