/** Checks every NATS endpoint of the master against unauthorized and unknown users. */

import { describe, expect, test, vi } from 'vitest';
import { type EndpointName, masterEndpoints } from '#protocol/nats/endpoints.ts';
import { SimulatedConnection } from '#simulation/network/connection.ts';
import { CLUSTER } from '#simulation/nodes/node.ts';
import {
  createObjectsOfAda,
  createServiceOfAda,
  MESSAGE,
  MultiUserCluster,
  request,
  SECRET,
} from './multi-user-cluster.ts';

/** The users that get NOT_ALLOWED, and those that do not. ada owns every object in the requests. */
const rules = {
  everybody: { refused: [], allowed: ['nil', 'eve'] },
  submitters: { refused: ['nil', 'mia'], allowed: ['eve'] },
  owner: { refused: ['nil', 'eve'], allowed: ['ada', 'mia', 'oli'] },
  ownerOrOperator: { refused: ['nil', 'eve', 'mia'], allowed: ['ada', 'oli'] },
  ownerAlone: { refused: ['nil', 'eve', 'mia', 'oli'], allowed: ['ada'] },
  managers: { refused: ['nil', 'eve', 'ada'], allowed: ['mia', 'oli'] },
  operators: { refused: ['nil', 'eve', 'mia', 'ada'], allowed: ['oli'] },
} as const;
type Row = readonly [name: string, rule: keyof typeof rules, request: object];

const served = vi.spyOn(SimulatedConnection.prototype, 'serve');
const users = new MultiUserCluster();
const routes = served.mock.calls
  .filter(([{ queue }]) => queue?.startsWith('leading-master'))
  .map(([{ subject }]) => subject.slice(CLUSTER.length + 1));
const { running, failed, waiting, array } = createObjectsOfAda(users);
const service = createServiceOfAda(users);
users.do('ada', 'service.apply', request({ name: 'shop-db', application: 'shop', count: 0 }));
const all = [running, failed, waiting, array];
const subscription = (user: string, id: string) => ({
  type: 'SUBSCRIBE',
  subscribe: {
    framework_info: {
      user: '',
      name: id,
      id: { value: id },
      roles: ['lab'],
      failover_timeout: 9999,
      capabilities: [{ type: 'REQUESTED_OFFERS' }],
    },
  },
  events: `_MZ_INBOX.user.${user}.${id}`,
});
const { framework_id, stream_id } = users.do('ada', 'framework.call', subscription('ada', 'fw'));
const agentId = 'none';
const grant = { to: 'nil', right: 'manage', role: 'elsewhere' };

/** A new endpoint needs a row here. Destructive requests come last. */
const rows: readonly Row[] = [
  ['framework.call', 'ownerAlone', { type: 'REVIVE', framework_id, stream_id }],
  ['task.submit', 'submitters', request()],
  ['task.plan', 'submitters', request()],
  ['task.functions', 'everybody', {}],
  ['workflow.start', 'submitters', { workflow: 'w', id: '1' }],
  ['workflow.get', 'everybody', { taskId: running }],
  ['workflow.list', 'everybody', { workflow: 'w' }],
  ['workflow.describe', 'everybody', { workflow: 'w' }],
  ['workflow.send', 'owner', { taskId: running, event: { type: 'GO' } }],
  ['workflow.advance', 'owner', { taskId: running, seconds: 1 }],
  ['workflow.retry', 'owner', { taskId: running }],
  ['workflow.cancel', 'owner', { taskId: running }],
  ['task.submitCalls', 'submitters', { call: { function: 'f' }, calls: [{ idempotencyKey: 'k' }] }],
  ['task.submit', 'submitters', request({ dependsOn: [waiting] })],
  ...all.map((taskId): Row => ['task.get', 'everybody', { taskId }]),
  ...all.map((taskId): Row => ['task.explain', 'everybody', { taskId }]),
  ['task.list', 'everybody', {}],
  ['task.search', 'everybody', {}],
  ['task.wait', 'everybody', { taskIds: all, timeoutSeconds: 0 }],
  ['task.ends', 'everybody', { after: 'oldest' }],
  ['task.ends', 'ownerOrOperator', { after: 'oldest', owner: 'ada' }],
  ['task.account', 'everybody', {}],
  ['task.usage', 'everybody', {}],
  ['task.stats', 'everybody', {}],
  ['task.history', 'everybody', {}],
  ['task.history', 'operators', { acceptLoss: true }],
  ...['output', 'follow', 'inputs'].map(
    (name): Row => [`task.${name}`, 'owner', { taskId: running }],
  ),
  ['task.files', 'ownerOrOperator', { taskId: running }],
  ['task.payload', 'ownerOrOperator', { taskId: running, path: 'script' }],
  ['task.suspend', 'managers', { taskId: running, suspended: false }],
  ['task.change', 'owner', { taskId: running, changes: { timeoutSeconds: 9000 } }],
  ['task.change', 'managers', { taskId: running, changes: { timeoutSeconds: 9001 } }],
  ['task.attach', 'ownerOrOperator', { taskId: running }],
  ['task.exec', 'ownerOrOperator', { taskId: waiting, command: 'true' }],
  ['task.signal', 'owner', { taskId: waiting, signal: 'SIGUSR1' }],
  ['task.hold', 'owner', { taskId: waiting, ownerMayRelease: true }],
  ['task.release', 'owner', { taskId: waiting }],
  ['task.change', 'owner', { taskId: waiting, changes: { priority: -1 } }],
  ['task.change', 'operators', { taskId: waiting, changes: { queue: 'lab2' } }],
  ['task.retry', 'owner', { taskId: failed }],
  ['task.bulk', 'owner', { do: 'retry', array }],
  ['task.bulk', 'owner', { do: 'kill', array }],
  ['task.requeue', 'owner', { taskId: running }],
  ['task.kill', 'owner', { taskId: running }],
  ['cron.add', 'submitters', { schedule: '@yearly', task: request({ name: 'nightly' }) }],
  ['cron.get', 'everybody', { name: 'nightly@ada' }],
  ['cron.list', 'everybody', {}],
  ['cron.run', 'owner', { name: 'nightly@ada' }],
  ['cron.pause', 'owner', { name: 'nightly@ada' }],
  ['cron.resume', 'owner', { name: 'nightly@ada' }],
  ['cron.remove', 'owner', { name: 'nightly@ada' }],
  ['service.plan', 'submitters', request({ name: 'new', count: 0 })],
  ['service.apply', 'submitters', request({ name: 'new', count: 0 })],
  [
    'service.apply',
    'operators',
    request({ name: 'low', count: 0, listen: 80, resources: { ports: 1 } }),
  ],
  ['service.list', 'everybody', {}],
  ['service.ingress', 'everybody', {}],
  ['service.setIngress', 'operators', { hosts: ['none'] }],
  ['service.status', 'everybody', { name: 'web' }],
  ['service.history', 'everybody', { name: 'web' }],
  ['service.plan', 'ownerOrOperator', service],
  ['service.apply', 'ownerOrOperator', service],
  ...['planAll', 'applyAll'].flatMap((name): Row[] => [
    [`service.${name}`, 'submitters', { services: [request({ name: 'new', count: 0 })] }],
    [`service.${name}`, 'ownerOrOperator', { services: [service] }],
  ]),
  ['service.run', 'ownerOrOperator', { name: 'web', argv: ['true'] }],
  ['service.fillVolume', 'ownerOrOperator', { name: 'data@ada' }],
  ['service.scale', 'owner', { name: 'web', count: 2 }],
  ...['definition', 'logs', 'promote', 'restart', 'rollback', 'stop', 'remove'].map(
    (name): Row => [`service.${name}`, 'owner', { name: 'web' }],
  ),
  ['service.rollbackAll', 'owner', { application: 'shop' }],
  ['config.set', 'submitters', { key: 'new', value: 'x' }],
  ['config.get', 'everybody', { key: 'colour' }],
  ['secret.set', 'submitters', { name: 'new', value: 'x' }],
  ['secret.set', 'ownerOrOperator', { name: 'token', value: 'x' }],
  ['source.create', 'submitters', { files: { 'a.txt': 'a' } }],
  ['source.missing', 'submitters', { hashes: '' }],
  ['source.put', 'submitters', { batch: '' }],
  ['source.commit', 'submitters', { id: '0'.repeat(64) }],
  ['secret.list', 'everybody', {}],
  ['secret.remove', 'ownerOrOperator', { name: 'token' }],
  ['config.list', 'everybody', {}],
  ['config.history', 'everybody', { key: 'colour' }],
  ['config.set', 'ownerOrOperator', { key: 'colour', value: 'red' }],
  ['config.rollback', 'ownerOrOperator', { key: 'colour' }],
  ['config.remove', 'ownerOrOperator', { key: 'colour' }],
  ['volume.create', 'submitters', { name: 'data', sizeMiB: 2 }],
  ['volume.create', 'ownerOrOperator', { name: 'more', sizeMiB: 1, owner: 'ada' }],
  ['volume.list', 'everybody', {}],
  ['volume.grow', 'ownerOrOperator', { name: 'data@ada', sizeMiB: 3 }],
  ['volume.move', 'ownerOrOperator', { name: 'data@ada', agentId: 'a1' }],
  ['volume.cancelMove', 'ownerOrOperator', { name: 'data@ada' }],
  ['volume.accept', 'ownerOrOperator', { name: 'data@ada' }],
  ['volume.remove', 'ownerOrOperator', { name: 'data@ada' }],
  ['cluster.state', 'everybody', {}],
  ['cluster.agents', 'everybody', {}],
  ['cluster.overview', 'everybody', {}],
  ['cluster.search', 'everybody', {}],
  ['cluster.frameworks', 'everybody', { frameworkId: 'tasks' }],
  ['cluster.quorum', 'everybody', {}],
  ['metrics.get', 'everybody', {}],
  ['cluster.drain', 'operators', { agentId }],
  ['cluster.undrain', 'operators', { agentId }],
  ['cluster.gone', 'operators', { agentId }],
  ['cluster.unreserve', 'operators', { agentId, role: 'lab' }],
  ['host.list', 'everybody', {}],
  ['host.invite', 'operators', {}],
  ['host.rotate', 'operators', {}],
  ['host.trust', 'operators', { name: 'none', trustAccounts: false }],
  ['host.leave', 'operators', { name: 'none' }],
  ['role.list', 'everybody', {}],
  ['role.shares', 'everybody', {}],
  ['role.apply', 'operators', { roles: [{ role: 'lab', weight: 2 }] }],
  ['role.set', 'operators', { role: 'lab', weight: 2 }],
  ['role.remove', 'operators', { role: 'lab' }],
  ['alert.get', 'everybody', {}],
  ['alert.test', 'operators', { receiver: 'heartbeat' }],
  ['alert.set', 'operators', { receiver: 'webhook', url: null }],
  ['alert.mute', 'operators', { code: 'DISK_FILLING', seconds: 60 }],
  ['alert.unmute', 'operators', { code: 'DISK_FILLING' }],
  ['policy.get', 'everybody', {}],
  ['policy.set', 'operators', { policy: 'drf' }],
  ['user.list', 'everybody', {}],
  ['user.get', 'everybody', { name: 'ada' }],
  ['user.grants', 'everybody', {}],
  ['user.password', 'ownerOrOperator', { name: 'ada' }],
  ['user.audit', 'ownerOrOperator', { user: 'ada' }],
  ['user.add', 'operators', { name: 'new' }],
  ['user.grant', 'operators', grant],
  ['user.revoke', 'operators', grant],
  ['user.remove', 'operators', { name: 'new' }],
];

/** Endpoints for agents, which cannot be reached through a user's subjects. See also own-job.test.ts. */
const agentEndpoints = [
  'agent.request.inputs',
  'agent.request.login',
  'agent.request.source',
  'agent.request.task',
  'agent.request.images',
  'agent.request.use',
];

test('every endpoint of the master has a rule', () => {
  expect(new Set([...rows.map(([name]) => name), ...agentEndpoints])).toEqual(new Set(routes));
});

test("each endpoint's declared permission matches the rule that is tested here", () => {
  const declared = (name: string) => {
    const { permission } = masterEndpoints[name as EndpointName];
    return typeof permission === 'function' ? 'object' : permission;
  };
  const unconditional = { user: 'everybody', operator: 'operators' } as const;
  for (const name of agentEndpoints) expect(declared(name), name).toBe('agent');
  for (const name of new Set(rows.map(([name]) => name))) {
    const tested = new Set(rows.filter((row) => row[0] === name).map(([, rule]) => rule));
    const permission = declared(name);
    if (permission === 'user' || permission === 'operator')
      expect([...tested], name).toEqual([unconditional[permission]]);
    else expect([...tested], name).not.toEqual(['everybody']);
  }
});

test('redacted fields are visible to their owner, and not readable in any znode', () => {
  const replyText = (name: string, payload: object) =>
    JSON.stringify(users.do('ada', name, payload));
  for (const taskId of all) expect(replyText('task.get', { taskId })).toContain(SECRET);
  expect(replyText('task.explain', { taskId: waiting })).toContain(SECRET);
  expect(replyText('task.explain', { taskId: failed })).toContain(MESSAGE);
  expect(replyText('task.wait', { taskIds: [failed] })).toContain(MESSAGE);
  expect(replyText('task.ends', { after: 'oldest' })).toContain(MESSAGE);
  expect(replyText('cron.get', { name: 'nightly' })).toContain(SECRET);
  expect(replyText('service.history', { name: 'web' })).toContain(SECRET);
  expect(replyText('service.logs', { name: 'web' })).toContain(SECRET);
  expect(JSON.stringify([...users.readableTree()])).not.toContain(SECRET);
});

/** Whether the change of an earlier row is still in progress. */
const isServiceChanging = () =>
  /deploying|stopping|removing/.test(JSON.stringify(users.do('local', 'service.list')));

/** An agent measures its volumes at its own time, whatever a user has requested. */
const omitVolumeUsage = (reply: unknown) =>
  JSON.parse(JSON.stringify(reply, (key, value) => (key === 'usedMiB' ? undefined : value)));

describe.each(rows)('%s (%s) %j', (name, rule, payload) => {
  const seen = () =>
    [
      'task.list',
      'service.list',
      'config.list',
      'secret.list',
      'cron.list',
      'volume.list',
      'role.list',
      'policy.get',
      'user.list',
    ].map((each) => omitVolumeUsage(users.do('local', each)));

  test('is denied to unauthorized and unknown users, and changes nothing', () => {
    users.cluster.run(200);
    while (isServiceChanging()) users.cluster.run(1_000);
    const before = seen();
    expect(users.getErrorCode('nobody', name, payload)).toBe('AUTH_FAILED');
    for (const user of rules[rule].refused) {
      const { error } = users.ask(user, name, payload);
      expect(error?.code, user).toBe('NOT_ALLOWED');
      expect(error.message).not.toContain(SECRET);
    }
    expect(seen()).toEqual(before);
  });

  test('succeeds for authorized users, and reveals no secret to non-owners', () => {
    for (const user of rules[rule].allowed) {
      const answer = users.ask(user, name, payload);
      expect(answer.error?.code ?? 'none', user).not.toMatch(
        /NOT_ALLOWED|AUTH_FAILED|UNKNOWN_FIELD/,
      );
      if (user !== 'nil' && user !== 'eve') continue;
      // Host requests need a supervisor, and calls a worker, which this cluster lacks.
      if (!/^(host\.list|task\.submitCalls|workflow\.)/.test(name))
        expect(answer.error).toBeUndefined();
      expect(JSON.stringify(answer)).not.toMatch(new RegExp(`${SECRET}|${MESSAGE}`));
    }
  });
});
