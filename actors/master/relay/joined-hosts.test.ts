/**
 * How far the leader trusts the agent of a joined host. Its NATS permissions are tested in
 * tests/cluster/hostile-agent.integration.test.ts.
 */
import { describe, expect, test } from 'vitest';
import type { StatusUpdate } from '../../../protocol/agents/messages.ts';
import { decode, encode, pack } from '../../../protocol/core/codec.ts';
import type { AgentId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { hostInboxPrefix } from '../../../protocol/nats/subjects.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import { deriveHostSecret, Seal } from '../../shared/auth/seal.ts';
import { EndToEndCluster } from '../../testing/end-to-end-cluster.ts';
import { SmallCluster, subjects } from '../testing/small-cluster.ts';

const GOOD = 'good-M00000001-S0';
const EVIL = 'evil-M00000002-S0';
const on = (agentId: string) => ({ constraints: [{ attribute: 'agentId', equals: agentId }] });
const sealOf = (machine: string) => new Seal(deriveHostSecret('secret', machine));

/** One task runs on the agent `victimId`, and another on the hostile host. */
function started(victimId = GOOD) {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const [victim, evil] = [cluster.agent(victimId, master), cluster.agent(EVIL, master)];
  cluster.run(100);
  const theirs = cluster.submit({ name: 'theirs', sealedEnv: { KEY: 'theirs' }, ...on(victimId) });
  const own = cluster.submit({ name: 'own', sealedEnv: { KEY: 'own' }, ...on(EVIL) });
  cluster.run(100);
  victim.run(cluster.attempt(theirs));
  evil.run(cluster.attempt(own));
  cluster.run(100);
  const { transport } = evil.ports;
  const say = (agentId: string, message: object) => {
    transport.publish(subjects.toMaster(master.id, 'evil'), pack({ ...message, agentId }));
    cluster.run(100);
    expect(cluster.crashes).toEqual([]);
  };
  const end = (taskId: string, more = {}): StatusUpdate => ({
    attemptId: cluster.attempt(taskId),
    number: 9,
    state: 'TASK_FINISHED',
    atMs: 1,
    ...more,
  });
  const heard = (pattern: string) => {
    const all: string[] = [];
    cluster.world.ports('ear').transport.subscribe(pattern, ({ subject }) => all.push(subject));
    return all;
  };
  const agents = () => cluster.ask('cluster.agents', {}).agents as { agentId: string }[];
  const info = { hostname: 'evil', total: evil.total, attributes: {}, version: '1' };
  const register = { type: 'register', epoch: evil.epoch, info, attempts: [] };
  return { cluster, victim, evil, transport, theirs, own, say, end, heard, agents, register };
}

describe.each([GOOD, 'agent-1-0123456789abcdef'])('for the agent %s, another host', (id) => {
  test.each(['its own', "the other's"])('ends no task, under %s id', (whose) => {
    const { cluster, evil, theirs, say, end, register } = started(id);
    const as = whose === 'its own' ? EVIL : id;
    const update = end(theirs);
    say(as, { type: 'status', epoch: evil.epoch, update });
    const report = { ...update, resources: evil.total, unacknowledged: [update] };
    say(as, { ...register, attempts: [report] });
    say(as, { type: 'leaving', epoch: evil.epoch });
    expect(cluster.listStates(theirs).at(-1)).toBe('TASK_RUNNING');
  });

  test('cannot answer a request that was sent to it', () => {
    const { cluster, victim, theirs, say } = started(id);
    victim.silent = true;
    const output = cluster.send('task.output', encode({ taskId: theirs }, 'json'));
    const attach = cluster.send('task.attach', encode({ taskId: theirs }, 'json'));
    cluster.run(100);
    for (const as of [EVIL, id])
      for (const requestId of ['1', '2']) {
        const data = new Uint8Array(1);
        say(as, { type: 'outputRead', requestId, found: true, data, offset: 0, size: 1 });
        say(as, { type: 'attached', requestId, found: true, token: 'mine' });
      }
    expect([output.answer, attach.answer]).toEqual([undefined, undefined]);
  });

  test('publishes no output and no statechart', () => {
    const { cluster, transport, theirs, own, heard } = started(id);
    const all = heard('mz.*.>');
    for (const taskId of [theirs, own]) cluster.ask('task.follow', { taskId });
    const refused = [
      ...[`mz.task.logs.${theirs}.stdout`, `mz.task.events.${own}`, 'mz.task.submit'],
      ...[`mz.inspect.agent.${id}`, `mz.inspect.attempt.${cluster.attempt(theirs)}`],
      ...[`mz.as.ada.task.logs.${own}.stdout`, 'mz.inspect.master.m1', 'mz.inspect.start'],
    ];
    const passed = [`mz.task.logs.${own}.stdout`, `mz.inspect.agent.${EVIL}`];
    const wanted = [...refused, ...passed];
    const tryAll = () => {
      all.length = 0;
      for (const subject of wanted)
        transport.publish(subjects.relayFromHost('evil', subject), pack({}));
      cluster.run(100);
      return all.filter((subject) => wanted.includes(subject));
    };
    expect(tryAll()).toEqual(passed);
    cluster.run(2 * limits.followLeaseMs);
    expect(tryAll()).toEqual(passed.slice(1));
  });

  test('cannot decrypt what was sealed for it, or sign a grant that it accepts', () => {
    const { cluster, victim, evil, theirs, own } = started(id);
    const sealed = (agent: typeof evil, taskId: string) =>
      agent.attempts.get(cluster.attempt(taskId))!.message.info.command!.sealed!;
    const theirSeal = id === GOOD ? sealOf('good') : new Seal('system:secret');
    expect(theirSeal.unseal(sealed(victim, theirs))?.variables).toEqual({ KEY: 'theirs' });
    expect(sealOf('evil').unseal(sealed(evil, own))?.variables).toEqual({ KEY: 'own' });
    expect(sealOf('evil').unseal(sealed(victim, theirs))).toBeUndefined();
    const grant = theirSeal.verify(cluster.ask('task.files', { taskId: theirs }).grant as string)!;
    expect(grant.agentId).toBe(id);
    expect(theirSeal.verify(sealOf('evil').sign(grant))).toBeUndefined();
    expect(theirSeal.verify(sealOf('evil').forAgent(id).sign(grant))).toBeUndefined();
  });

  test('gets no grants for the inputs of a task there', () => {
    const { cluster, transport, theirs, own } = started(id);
    const ask = (taskId: unknown, inbox: string) => {
      let answer: unknown;
      transport.subscribe(inbox, ({ payload }) => {
        answer = decode(payload).value;
      });
      transport.publish(subjects.agentRequest('inputs'), pack({ taskId }), { reply: inbox });
      cluster.run(100);
      return answer;
    };
    const inbox = `${hostInboxPrefix('evil')}.1`;
    const refusal = { error: { code: 'NO_AUTH' } };
    expect(ask(own, inbox)).toEqual({ sources: [] });
    expect(ask(theirs, inbox)).toMatchObject(refusal);
    expect(ask({}, inbox)).toMatchObject(refusal);
    expect(ask(theirs, '_MZ_INBOX.user.friend.1')).toMatchObject(refusal);
  });
});

describe('for its own tasks, a host', () => {
  test.each([
    ['names another task in the details', { details: { task_id: { value: 'other' } } }],
    ['has details of no form', { details: { labels: 7 } }],
    ['would outgrow a znode', { used: { cpuSeconds: 1, more: 'x'.repeat(limits.znodeDataBytes) } }],
  ])('cannot send an update that %s', (_, more) => {
    const { cluster, evil, own, say, end } = started();
    say(EVIL, { type: 'status', epoch: evil.epoch, update: end(own, more) });
    expect(cluster.get(own).state).toBe('TASK_RUNNING');
    say(EVIL, { type: 'status', epoch: evil.epoch, update: end(own) });
    expect(cluster.get(own).state).toBe('TASK_FINISHED');
  });

  test('can direct clients only to its own subjects', () => {
    const { cluster, own } = started();
    expect(cluster.ask('task.attach', { taskId: own }).subject).toBe('mz.task.at.evil.token');
  });
});

test("the number and size of a host's agents are limited", () => {
  const { say, agents, register } = started();
  const attributes = { large: 'x'.repeat(limits.agentInfoBytes) };
  say('evil-M11111111-S0', { ...register, info: { ...register.info, attributes } });
  expect(agents()).toHaveLength(2);
  for (let number = 10; number < 30; number++) say(`evil-M000000${number}-S0`, register);
  expect(agents()).toHaveLength(1 + limits.agentsPerHost);
});

describe('the real agent of a joined host', () => {
  const stateInTree = ({ cluster, agent }: EndToEndCluster) => {
    const data = cluster.coord.nodes.get(treePaths.agent(agent.agentId as AgentId))?.data;
    return data && decode(data).value;
  };

  test('has no session, follows the leader, and still has a znode', () => {
    const way = new EndToEndCluster({ machine: 'far' });
    const { cluster } = way;
    const taskId = cluster.submit({ name: 'a', sealedEnv: { KEY: 'v' }, resources: { cpus: 3 } });
    way.framework.scheduler.suppress();
    way.accept([]);
    way.run(4000);
    expect(way.agent.agentId).toMatch(/^far-M[0-9a-f]{8}-S\d+$/);
    expect(way.processes.launches[0]!.env.KEY).toBe('v');
    expect(cluster.coord.sessions.size).toBe(1);
    expect(stateInTree(way)).toMatchObject({ state: 'registered', available: { cpus: 5 } });

    way.failOver();
    expect(cluster.ask('cluster.agents', {}).agents).toMatchObject([{ state: 'active' }]);
    way.restartAgent();
    way.run(3000);
    expect(cluster.get(taskId).state).toBe('TASK_RUNNING');
    expect(stateInTree(way)).toMatchObject({ state: 'registered' });

    way.agent.stop(() => undefined);
    way.run(15_000);
    expect(stateInTree(way)).toBeUndefined();
  });

  test('finds a leader whose announcement it has missed', () => {
    const way = new EndToEndCluster({ machine: 'far' });
    way.cluster.world.intercept = ({ subject }) =>
      subject === 'mz.agent.all' ? 'lose' : 'deliver';
    way.failOver();
    expect(way.cluster.ask('cluster.agents', {}).agents).toEqual([]);
    way.run(12_000);
    expect(way.cluster.ask('cluster.agents', {}).agents).toMatchObject([{ state: 'active' }]);
  });
});
