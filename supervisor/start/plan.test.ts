import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DataDirectory } from '../config/data-directory.ts';
import { type Settings, writeSettingsFile } from '../config/settings.ts';
import { type Enrollment, writeEnrollment } from '../hosts/model/enrollment.ts';
import { type Invocation, planStart } from './plan.ts';

const server = { id: 'first', address: 'first', portOffset: 100, publicKey: 'k'.repeat(43) };
const first: Enrollment = { ...server, name: 'first', version: 1, servers: [server] };
const joined = { invitation: '', clusterId: '0123456789abcdef', coords: [], masters: 1 };
const second: Enrollment = { ...first, id: 'second', name: 'second', joined };
const worker: Enrollment = { ...second, joined: { ...joined, masters: 0 }, hostSecret: 's' };
const url = 'nats://elsewhere:4222';

interface Situation extends Partial<Invocation> {
  readonly enrollment?: Enrollment;
  readonly saved?: Settings;
}

function plan({ enrollment, saved, ...invocation }: Situation) {
  const data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-plan-')));
  onTestFinished(() => rmSync(data.path, { recursive: true }));
  if (enrollment !== undefined) writeEnrollment(data, enrollment);
  if (saved !== undefined) writeSettingsFile(data, saved);
  const files = readdirSync(data.path);
  const defaults = { rawOptions: {}, env: {}, handover: undefined, isUnitStart: () => false };
  const planned = planStart(data, { ...defaults, ...invocation });
  expect(readdirSync(data.path)).toEqual(files);
  return planned;
}

test.each<[string, Situation, object]>([
  [
    'a new host',
    {},
    { role: { kind: 'ownNats' }, joinedAs: undefined, options: { masters: 2, example: true } },
  ],
  ['--nats', { rawOptions: { nats: url } }, { role: { kind: 'externalNats', url } }],
  ['a saved --nats', { saved: { nats: url } }, { role: { kind: 'externalNats', url } }],
  [
    '--unset nats',
    { saved: { nats: url }, rawOptions: { unset: 'nats' } },
    { role: { kind: 'ownNats' }, hasChanges: true },
  ],
  [
    'the first host of several',
    { enrollment: first, rawOptions: { agents: '3' } },
    {
      role: { kind: 'ownNats' },
      joinedAs: undefined,
      options: { portOffset: 100, agents: 3, example: true },
    },
  ],
  [
    'a first host that no other has joined yet',
    { enrollment: { ...first, servers: [] }, rawOptions: { portOffset: '200' } },
    { options: { portOffset: 200 } },
  ],
  [
    'a joined host with a master',
    { enrollment: second },
    {
      role: { kind: 'ownNats' },
      joinedAs: 'second',
      options: { portOffset: 100, masters: 1, example: false },
    },
  ],
  [
    'an agent-only host, whose ports may move',
    { enrollment: worker, rawOptions: { portOffset: '200' } },
    { role: { kind: 'agentOnly' }, joinedAs: 'second', options: { portOffset: 200, masters: 0 } },
  ],
  [
    'a variable',
    { env: { MESOZOO_DNS_PORT: '53' } },
    { options: { dnsPort: 53 }, hasChanges: false },
  ],
  [
    'a variable and a setting',
    { env: { MESOZOO_DNS_PORT: '53' }, saved: { dnsPort: 0 } },
    { options: { dnsPort: 0 } },
  ],
  [
    'a unit with outdated options',
    { saved: { masters: 1 }, rawOptions: { masters: '3' }, isUnitStart: () => true },
    { options: { masters: 1 }, hasChanges: false, isUnitOutdated: true },
  ],
  [
    'a handover after the file was edited',
    { saved: { masters: 3 }, handover: { orderId: 'a', timeoutMs: 1, settings: { masters: 1 } } },
    { options: { masters: 1 }, hasChanges: false, handover: { orderId: 'a' } },
  ],
  [
    'the old variable of a unit',
    { env: { MESOZOO_ANONYMOUS: 'auto' } },
    { options: { anonymous: 'off' } },
  ],
  [
    'a handover with a setting that its record cannot have',
    {
      saved: { zookeeperAccounts: 'kafka' },
      handover: { orderId: 'a', timeoutMs: 1, settings: {} },
    },
    { options: { zookeeperAccounts: 'kafka' }, hasChanges: false },
  ],
])('the plan for %s', (_, situation, expected) => {
  expect(plan(situation)).toMatchObject(expected);
});

test.each<[Situation, string | RegExp]>([
  [{ enrollment: first, rawOptions: { portOffset: '0' } }, /^--port-offset: cannot .* cluster$/],
  [{ enrollment: first, saved: { nats: url } }, 'start with --unset nats'],
  [{ enrollment: second, rawOptions: { masters: '2' } }, '--masters: cannot be changed'],
  [{ enrollment: worker, rawOptions: { agents: '2' } }, '--agents: cannot be changed'],
  [{ enrollment: worker, rawOptions: { nats: url } }, '--nats: cannot be changed'],
  [{ enrollment: { ...second, hasLeft: true } }, 'has left its cluster'],
  [{ env: { MESOZOO_ANONYMOUS: 'yes' } }, '--anonymous: '],
])('refusal %#', (situation, message) => {
  expect(() => plan(situation)).toThrow(message);
});
