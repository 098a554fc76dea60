/**
 * Runs the protocol traces in scenarios/*.txt. A scenario consists of `> step` lines, each followed
 * by its outcome. Running it yields the same text with the actual outcomes, which the test compares.
 * Steps (members are numbers):
 *
 *   members 3 [spare=1] [chunk=BYTES] [window=SLOTS] [kept=SLOTS]
 *                                  starts a new cluster with empty disks d1, d2, …; the election
 *                                  timeouts are 300, 330, 360 ms; spare members start without a vote
 *   tick 1 500 | tick all 50       advances a member's time
 *   deliver 1->2 [type]            delivers the oldest matching message; `*` matches any member,
 *                                  `all` delivers every pending message
 *   repeat 1->2 [type]             delivers it, and keeps a duplicate
 *   drop 1->2 [type]               drops all matching messages
 *   settle                         delivers until none is pending; shows only decisions and roles
 *   propose 1 a | propose 1 configuration 1:d1 2:d2 3:e3 4:observer
 *   confirm 1 7 [lease]            requests a read index, or the confirmation of leases, with the id 7
 *   transfer 1 2000 | leaves       the leader steps down with this backoff; all members learn of it
 *   hold 1 | save 1 | release 1    delays saves; completes the oldest; completes all from now on
 *   crash 1 [kept] | restart 1     the first `kept` pending saves had reached the disk
 *   wipe 1 e1                      after a crash: a new, empty disk with this id
 *   snapshot 1 | install 3 from 1
 *   status | log 1
 */

import {
  type Ballot,
  ballotCounter,
  ballotMember,
  type DiskId,
  type MemberId,
} from '#protocol/core/ids.ts';
import type { LogRecord, Value } from '../model/contract.ts';
import { decodeQuorumMessage, encodeQuorumMessage, type QuorumMessage } from '../model/messages.ts';
import { TestMember } from './test-member.ts';

/** Throws if two members decide different values in a slot. */
export function runScenario(text: string): string {
  const scenario = new Scenario();
  const lines: string[] = [];
  for (const line of text.split('\n')) {
    if (line.startsWith('> ')) {
      lines.push(line, ...scenario.step(line.slice(2).trim().split(/\s+/)));
    } else if (line === '' || line.startsWith('#')) lines.push(line);
  }
  return lines.join('\n');
}

/** Written instead of a disk id to denote an observer. */
const OBSERVER = 'observer';

interface Waiting {
  readonly from: MemberId;
  readonly to: MemberId;
  readonly message: QuorumMessage;
}

class Scenario {
  private members = new Map<MemberId, TestMember>();
  private network: Waiting[] = [];
  private readonly holding = new Set<MemberId>();
  private readonly roles = new Map<MemberId, string>();
  private readonly decided = new Map<number, string>();
  private isQuiet = false;
  private trace: string[] = [];

  step(words: string[]): string[] {
    this.trace = [];
    const [verb, ...rest] = words;
    this.run(verb!, rest);
    for (const member of this.members.values()) this.drain(member);
    return this.trace.map((line) => `  ${line}`);
  }

  private run(verb: string, words: string[]): void {
    const [first = '', second = ''] = words;
    switch (verb) {
      case 'members':
        this.create(Number(first), new Map(words.slice(1).map((word) => pair(word, '='))));
        break;
      case 'tick':
        for (const member of first === 'all' ? this.members.values() : [this.member(first)]) {
          if (member.isUp) member.tick(Number(second));
        }
        break;
      case 'deliver':
        this.deliver(first, second, false);
        break;
      case 'repeat':
        this.deliver(first, second, true);
        break;
      case 'drop':
        this.network = this.network.filter((one) => !matches(one, first, second));
        break;
      case 'settle':
        this.settle();
        break;
      case 'propose':
        if (!this.member(first).core.propose(parseValue(words.slice(1))))
          this.addTraceLine('refused');
        break;
      case 'confirm':
        this.member(first).core.confirmLeadership(
          Number(second),
          words[2] === 'lease' ? 'lease' : 'read',
        );
        break;
      case 'transfer':
        this.member(first).core.transferLeadership(Number(second));
        break;
      case 'leaves':
        for (const { core } of this.members.values())
          core.onLeaderResigned(core.status().leaderBallot);
        break;
      case 'hold':
        this.holding.add(this.member(first).id);
        break;
      case 'save':
        this.member(first).save();
        break;
      case 'release':
        this.holding.delete(this.member(first).id);
        break;
      case 'crash':
        this.member(first).crash(Number(second));
        this.roles.delete(this.member(first).id);
        break;
      case 'restart':
        this.member(first).restart();
        break;
      case 'wipe':
        this.member(first).wipe(second as DiskId);
        break;
      case 'snapshot': {
        const { decidedUpTo, configuration } = this.member(first).core.status();
        this.member(first).takeSnapshot(decidedUpTo, configuration);
        this.addTraceLine(`${first} keeps a snapshot at ${decidedUpTo}`);
        break;
      }
      case 'install': {
        const { slot, configuration } = this.member(words[2]!).disk.snapshot;
        this.member(first).install(slot, configuration);
        break;
      }
      case 'status':
        this.status();
        break;
      case 'log':
        this.log(this.member(first));
        break;
      default:
        throw new Error(`unknown step: ${verb}`);
    }
  }

  private create(count: number, options: ReadonlyMap<string, string>): void {
    const ids = Array.from({ length: count }, (_, index) => (index + 1) as MemberId);
    const configuration = { members: ids.map((id) => ({ id, disk: `d${id}` as DiskId })) };
    const number = (name: string) => (options.has(name) ? Number(options.get(name)) : undefined);
    this.members.clear();
    this.network = [];
    this.decided.clear();
    const spare = Array.from({ length: number('spare') ?? 0 }, (_, index) => count + index + 1);
    for (const id of [...ids, ...(spare as MemberId[])]) {
      const member = new TestMember({
        id,
        configuration,
        random: () => (id - 1) / 10,
        messageBytesMax: number('chunk'),
        slotsInFlightMax: number('window'),
        keptSlotsMax: number('kept'),
      });
      this.members.set(id, member);
      this.roles.set(id, ids.includes(id) ? 'following' : 'catchingUp');
    }
  }

  private deliver(route: string, type: string, again: boolean): void {
    const found = this.network.filter((one) => matches(one, route, type));
    const taken = route === 'all' ? found : found.slice(0, 1);
    if (taken.length === 0) this.addTraceLine('nothing to deliver');
    if (!again) this.network = this.network.filter((one) => !taken.includes(one));
    for (const { to, message } of taken) {
      const member = this.member(String(to));
      if (!member.isUp) continue;
      // Pass the message through the codec, as in production.
      member.core.receive(decodeQuorumMessage(encodeQuorumMessage(message)));
      this.drain(member);
    }
  }

  private settle(): void {
    this.isQuiet = true;
    for (const member of this.members.values()) this.drain(member);
    for (let rounds = 0; this.network.length > 0; rounds++) {
      if (rounds > 1000) throw new Error('the members never stop talking');
      this.deliver('all', '', false);
    }
    this.isQuiet = false;
  }

  private drain(member: TestMember): void {
    if (!member.isUp) return;
    for (;;) {
      const output = member.takeOutput();
      const { id } = member;
      const role = member.core.status().role;
      if (role !== this.roles.get(id)) {
        this.trace.push(`${id} is ${role}`);
        this.roles.set(id, role);
      }
      if (output.records.length > 0) {
        this.addTraceLine(`${id} writes ${output.records.map(formatRecord).join(', ')}`);
      }
      for (const { to, message, bulk } of output.messages) {
        this.addTraceLine(`${id} -> ${to} ${formatMessage(message)}${bulk ? ' (bulk)' : ''}`);
        for (const receiver of to === 'all' ? this.members.keys() : [to]) {
          if (receiver !== id) this.network.push({ from: id, to: receiver, message });
        }
      }
      for (const { slot, value } of output.decided) this.learn(id, slot, formatValue(value));
      for (const { id: read, slot } of output.confirmed) {
        this.trace.push(`${id} confirms ${read} at slot ${slot}`);
      }
      for (const read of output.unconfirmed) this.trace.push(`${id} cannot confirm ${read}`);
      if (output.snapshotWanted !== undefined) {
        this.trace.push(`${id} wants a snapshot from ${output.snapshotWanted.from}`);
      }
      if (this.holding.has(id) || member.unsynced.length === 0) return;
      while (member.unsynced.length > 0) member.save();
    }
  }

  /** Checks that all members always decide the same value in a slot. */
  private learn(id: MemberId, slot: number, value: string): void {
    const before = this.decided.get(slot);
    if (before !== undefined && before !== value) {
      throw new Error(`member ${id} decides ${value} in slot ${slot}, which was ${before}`);
    }
    this.decided.set(slot, value);
    this.trace.push(`${id} decides ${slot} ${value}`);
  }

  private status(): void {
    for (const member of this.members.values()) {
      const { role, promised, leader, decidedUpTo, acceptedUpTo } = member.core.status();
      this.trace.push(
        member.isUp
          ? `${member.id} ${role}, promised ${formatBallot(promised)}, leader ${leader ?? 'unknown'}, decided up to ${decidedUpTo}, holds up to ${acceptedUpTo}`
          : `${member.id} down`,
      );
    }
  }

  private log(member: TestMember): void {
    for (const { slot, ballot, value, decided } of member.core.context.state.log.entries.values()) {
      this.trace.push(
        `${slot} ${formatBallot(ballot)} ${value.kind === 'stored' ? 'on disk' : formatValue(value)}${decided ? ' decided' : ''}`,
      );
    }
  }

  private addTraceLine(line: string): void {
    if (!this.isQuiet) this.trace.push(line);
  }

  private member(name: string): TestMember {
    const member = this.members.get(Number(name) as MemberId);
    if (member === undefined) throw new Error(`no member ${name}`);
    return member;
  }
}

function matches(one: Waiting, route: string, type: string): boolean {
  if (type !== '' && one.message.type !== type) return false;
  if (route === 'all') return true;
  const [from, to] = route.split('->');
  return (from === '*' || one.from === Number(from)) && (to === '*' || one.to === Number(to));
}

function pair(word: string, separator: string): [string, string] {
  const [name = '', value = ''] = word.split(separator);
  return [name, value];
}

function parseValue(words: readonly string[]): Value {
  if (words[0] !== 'configuration') {
    return { kind: 'entry', bytes: new TextEncoder().encode(words.join(' ')) };
  }
  const servers = words.slice(1).map((word) => {
    const [id, disk] = pair(word, ':');
    return { id: Number(id) as MemberId, disk: disk as DiskId };
  });
  const members = servers.filter(({ disk }) => disk !== OBSERVER);
  const observers = servers.filter(({ disk }) => disk === OBSERVER).map(({ id }) => ({ id }));
  const configuration = { members, ...(observers.length > 0 && { observers }) };
  return { kind: 'configuration', configuration };
}

function formatValue(value: Value): string {
  switch (value.kind) {
    case 'entry': {
      const text = new TextDecoder().decode(value.bytes);
      return text.length > 20 ? `${text.slice(0, 4)}…${text.length}` : text;
    }
    case 'noop':
      return 'noop';
    case 'configuration': {
      const { members, observers = [] } = value.configuration;
      const servers = members.map(({ id, disk }) => `${id}:${disk}`);
      return `[${[...servers, ...observers.map(({ id }) => `${id}:${OBSERVER}`)].join(' ')}]`;
    }
    default:
      return value satisfies never;
  }
}

function formatBallot(ballot: Ballot): string {
  return ballot === 0 ? 'none' : `${ballotCounter(ballot)}.${ballotMember(ballot)}`;
}

function formatRecord(record: LogRecord): string {
  switch (record.kind) {
    case 'promise':
      return `promise ${formatBallot(record.ballot)}`;
    case 'accept':
      return `accept ${record.slot} ${formatBallot(record.ballot)} ${formatValue(record.value)}`;
    case 'decided':
      return `decided ${record.slot}`;
    default:
      return record satisfies never;
  }
}

function formatMessage(message: QuorumMessage): string {
  const fields = Object.entries(message)
    .filter(([name]) => name !== 'type' && name !== 'from')
    .map(([name, value]) => formatField(name, value));
  return [message.type, ...fields].filter((field) => field !== '').join(' ');
}

function formatField(name: string, value: unknown): string {
  switch (name) {
    case 'ballot':
    case 'refused':
      return `${name}=${formatBallot(value as Ballot)}`;
    case 'value':
      return formatValue(value as Value);
    case 'held':
      return `held=[${(value as Ballot[]).map(formatBallot).join(' ')}]`;
    case 'slots':
      return `slots=${(value as number[]).join(',')}`;
    case 'entries':
      return `[${(value as { slot: number; ballot: Ballot; value?: Value }[])
        .map((entry) => {
          const held = entry.value === undefined ? 'as held' : formatValue(entry.value);
          return `${entry.slot} ${formatBallot(entry.ballot)} ${held}`;
        })
        .join(', ')}]`;
    default:
      return `${name}=${value}`;
  }
}
