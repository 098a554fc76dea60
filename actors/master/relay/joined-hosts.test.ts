/**
 * How far the leader trusts the agent of a joined host. Its NATS permissions are tested in
 * tests/cluster/hostile-agent.system.test.ts.
 */
import { describe, expect, test } from 'vitest';
import type { StatusUpdate } from '#protocol/agents/messages.ts';
import { decode, encode, pack } from '#protocol/core/codec.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { hostInboxPrefix } from '#protocol/nats/subjects.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { deriveHostSecret, Seal } from '../../shared/auth/seal.ts';
import { EndToEndCluster } from '../../testing/end-to-end-cluster.ts';
import { SmallCluster, subjects } from '../testing/small-cluster.ts';

const GOOD = 'good-M00000001-S0';
const EVIL = 'evil-M00000002-S0';
const pinTo = (agentId: string) => ({ constraints: [{ attribute: 'agentId', equals: agentId }] });
const createHostSeal = (host: string) => new Seal(deriveHostSecret('secret', host));

/** One task runs on the agent `victimId`, and another on the hostile host. */
function startCluster(victimId = GOOD) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const [victim, evil] = [cluster.agent(victimId, master), cluster.agent(EVIL, master)];
  cluster.run(100);
  const theirs = cluster.submit({
    name: 'theirs',
    sealedEnv: { KEY: 'theirs' },
    ...pinTo(victimId),
  });
  const own = cluster.submit({ name: 'own', sealedEnv: { KEY: 'own' }, ...pinTo(EVIL) });
  cluster.run(100);
  victim.run(cluster.attempt(theirs));
  evil.run(cluster.attempt(own));
  cluster.run(100);
  const { transport } = evil.ports;
  const sendAs = (agentId: string, message: object) => {
    transport.publish(subjects.toMaster(master.id, 'evil'), pack({ ...message, agentId }));
    cluster.run(100);
    expect(cluster.crashes).toEqual([]);
  };
  const buildUpdate = (taskId: string, more = {}): StatusUpdate => ({
    attemptId: cluster.attempt(taskId),
    number: 9,
    state: 'TASK_FINISHED',
    atMs: 1,
    ...more,
  });
  const recordSubjects = (pattern: string) => {
    const all: string[] = [];
    cluster.world.ports('ear').transport.subscribe(pattern, ({ subject }) => all.push(subject));
    return all;
  };
  const agents = () => cluster.ask('cluster.agents', {}).agents as { agentId: string }[];
  const info = { hostname: 'evil', total: evil.total, attributes: {}, version: '1' };
  const register = { type: 'register', epoch: evil.epoch, info, attempts: [] };
  return {
    cluster,
    victim,
    evil,
    transport,
    theirs,
    own,
    sendAs,
    buildUpdate,
    recordSubjects,
    agents,
    register,
  };
}

describe.each([GOOD, 'agent-1-0123456789abcdef'])('for the agent %s, another host', (id) => {
  test.each(['its own', "the other's"])('ends no task, under %s id', (whose) => {
    const { cluster, evil, theirs, sendAs, buildUpdate, register } = startCluster(id);
    const as = whose === 'its own' ? EVIL : id;
    const update = buildUpdate(theirs);
    sendAs(as, { type: 'status', epoch: evil.epoch, update });
    const report = { ...update, resources: evil.total, unacknowledged: [update] };
    sendAs(as, { ...register, attempts: [report] });
    sendAs(as, { type: 'leaving', epoch: evil.epoch });
    expect(cluster.listStates(theirs).at(-1)).toBe('TASK_RUNNING');
  });

  test('cannot answer a request that was sent to it', () => {
    const { cluster, victim, theirs, sendAs } = startCluster(id);
    victim.silent = true;
    const output = cluster.send('task.output', encode({ taskId: theirs }, 'json'));
    const attach = cluster.send('task.attach', encode({ taskId: theirs }, 'json'));
    cluster.run(100);
    for (const as of [EVIL, id])
      for (const requestId of ['1', '2']) {
        const data = new Uint8Array(1);
        sendAs(as, { type: 'outputRead', requestId, found: true, data, offset: 0, size: 1 });
        sendAs(as, { type: 'attached', requestId, found: true, token: 'mine' });
      }
    expect([output.answer, attach.answer]).toEqual([undefined, undefined]);
  });

  test('publishes no output and no statechart', () => {
    const { cluster, transport, theirs, own, recordSubjects } = startCluster(id);
    const all = recordSubjects('mz.*.>');
    for (const taskId of [theirs, own]) cluster.ask('task.follow', { taskId });
    const dropped = [
      ...[`mz.task.logs.${theirs}.stdout`, `mz.task.events.${own}`, 'mz.task.submit'],
      ...[`mz.inspect.agent.${id}`, `mz.inspect.attempt.${cluster.attempt(theirs)}`],
      ...[`mz.as.ada.task.logs.${own}.stdout`, 'mz.inspect.master.m1', 'mz.inspect.start'],
      `mz.inspect.delivery.${cluster.attempt(theirs)}`,
    ];
    const passed = [
      ...[`mz.task.logs.${own}.stdout`, `mz.inspect.agent.${EVIL}`],
      ...['executor', 'delivery'].map((kind) => `mz.inspect.${kind}.${cluster.attempt(own)}`),
    ];
    const attempted = [...dropped, ...passed];
    const publishAll = () => {
      all.length = 0;
      for (const subject of attempted)
        transport.publish(subjects.relayFromHost('evil', subject), pack({}));
      cluster.run(100);
      return all.filter((subject) => attempted.includes(subject));
    };
    expect(publishAll()).toEqual(passed);
    cluster.run(2 * limits.followLeaseMs);
    expect(publishAll()).toEqual(passed.slice(1));
  });

  test('cannot decrypt what was sealed for it, or sign a grant that it accepts', () => {
    const { cluster, victim, evil, theirs, own } = startCluster(id);
    const sealed = (agent: typeof evil, taskId: string) =>
      agent.attempts.get(cluster.attempt(taskId))!.message.info.command!.sealed!;
    const theirSeal = id === GOOD ? createHostSeal('good') : new Seal('system:secret');
    expect(theirSeal.unseal(sealed(victim, theirs))?.variables).toEqual({ KEY: 'theirs' });
    expect(createHostSeal('evil').unseal(sealed(evil, own))?.variables).toEqual({ KEY: 'own' });
    expect(createHostSeal('evil').unseal(sealed(victim, theirs))).toBeUndefined();
    const grant = theirSeal.verify(cluster.ask('task.files', { taskId: theirs }).grant as string)!;
    expect(grant.agentId).toBe(id);
    expect(theirSeal.verify(createHostSeal('evil').sign(grant))).toBeUndefined();
    expect(theirSeal.verify(createHostSeal('evil').forAgent(id).sign(grant))).toBeUndefined();
  });

  test('gets no grants for the inputs of a task there', () => {
    const { cluster, transport, theirs, own } = startCluster(id);
    const requestInputs = (taskId: unknown, inbox: string) => {
      let reply: unknown;
      transport.subscribe(inbox, ({ payload }) => {
        reply = decode(payload).value;
      });
      transport.publish(subjects.agentRequest('inputs'), pack({ taskId }), { reply: inbox });
      cluster.run(100);
      return reply;
    };
    const inbox = `${hostInboxPrefix('evil')}.1`;
    const refusal = { error: { code: 'NO_AUTH' } };
    expect(requestInputs(own, inbox)).toEqual({ sources: [] });
    expect(requestInputs(theirs, inbox)).toMatchObject(refusal);
    expect(requestInputs({}, inbox)).toMatchObject(refusal);
    expect(requestInputs(theirs, '_MZ_INBOX.user.friend.1')).toMatchObject(refusal);
  });
});

describe('for its own tasks, a host', () => {
  test.each([
    ['names another task in the details', { details: { task_id: { value: 'other' } } }],
    ['has malformed details', { details: { labels: 7 } }],
    ['would outgrow a znode', { used: { cpuSeconds: 1, more: 'x'.repeat(limits.znodeDataBytes) } }],
  ])('cannot send an update that %s', (_, more) => {
    const { cluster, evil, own, sendAs, buildUpdate } = startCluster();
    sendAs(EVIL, { type: 'status', epoch: evil.epoch, update: buildUpdate(own, more) });
    expect(cluster.get(own).state).toBe('TASK_RUNNING');
    sendAs(EVIL, { type: 'status', epoch: evil.epoch, update: buildUpdate(own) });
    expect(cluster.get(own).state).toBe('TASK_FINISHED');
  });

  test('can direct clients only to its own subjects', () => {
    const { cluster, own } = startCluster();
    expect(cluster.ask('task.attach', { taskId: own }).subject).toBe('mz.task.at.evil.token');
  });
});

test("the number and size of a host's agents are limited", () => {
  const { sendAs, agents, register } = startCluster();
  const attributes = { large: 'x'.repeat(limits.agentInfoBytes) };
  sendAs('evil-M11111111-S0', { ...register, info: { ...register.info, attributes } });
  expect(agents()).toHaveLength(2);
  for (let number = 10; number < 30; number++) sendAs(`evil-M000000${number}-S0`, register);
  expect(agents()).toHaveLength(1 + limits.agentsPerHost);
});

describe('the real agent of a joined host', () => {
  const readAgentZnode = ({ cluster, agent }: EndToEndCluster) => {
    const data = cluster.coord.nodes.get(treePaths.agent(agent.agentId as AgentId))?.data;
    return data && decode(data).value;
  };

  test('has no session, follows the leader, and still has a znode', () => {
    const fixture = new EndToEndCluster({ joinedHost: 'far' });
    const { cluster } = fixture;
    const taskId = cluster.submit({ name: 'a', sealedEnv: { KEY: 'v' }, resources: { cpus: 3 } });
    fixture.framework.scheduler.suppress();
    fixture.accept([]);
    fixture.run(4000);
    expect(fixture.agent.agentId).toMatch(/^far-M[0-9a-f]{8}-S\d+$/);
    expect(fixture.processes.launches[0]!.env.KEY).toBe('v');
    expect(cluster.coord.sessions.size).toBe(1);
    expect(readAgentZnode(fixture)).toMatchObject({ state: 'registered', available: { cpus: 5 } });

    fixture.failOver();
    expect(cluster.ask('cluster.agents', {}).agents).toMatchObject([{ state: 'active' }]);
    fixture.restartAgent();
    fixture.run(3000);
    expect(cluster.get(taskId).state).toBe('TASK_RUNNING');
    expect(readAgentZnode(fixture)).toMatchObject({ state: 'registered' });

    fixture.agent.stop(() => undefined);
    // It has announced a restart, so it becomes unreachable after 40 s.
    fixture.run(45_000);
    expect(readAgentZnode(fixture)).toBeUndefined();
  });

  test('finds a leader whose announcement it has missed', () => {
    const fixture = new EndToEndCluster({ joinedHost: 'far' });
    fixture.cluster.world.intercept = ({ subject }) =>
      subject === 'mz.agent.all' ? 'lose' : 'deliver';
    fixture.failOver();
    expect(fixture.cluster.ask('cluster.agents', {}).agents).toEqual([]);
    fixture.run(12_000);
    expect(fixture.cluster.ask('cluster.agents', {}).agents).toMatchObject([{ state: 'active' }]);
  });
});
