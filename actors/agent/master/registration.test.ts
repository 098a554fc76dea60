import { describe, expect, it } from 'vitest';
import { pack } from '#protocol/core/codec.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { PAYLOAD_BYTES_MIN } from '#protocol/nats/payload-sizes.ts';
import { silentLog } from '../../testing/silent-log.ts';
import { readIdentity } from '../checkpoint/identity.ts';
import { AgentWorld, launchMessage, master, total } from '../testing/world.ts';

describe('registration', () => {
  it('goes to the leading master and is retried with backoff until it is answered', () => {
    const world = new AgentWorld();
    world.answers = false;
    world.lead('m1', 10);
    world.start();
    world.run(30_000);
    const tries = world.messages('register').length;
    expect(tries).toBeGreaterThan(5);
    expect(tries).toBeLessThan(20);
    expect(world.sent.every(({ to }) => to === 'm1')).toBe(true);
    world.answers = true;
    while (world.messages('epochAccepted').length === 0) world.run(100);
    const after = world.messages('register').length;
    // Less than the five seconds after which the agent would register again, because this master
    // does not ping.
    world.run(4_000);
    expect(world.messages('register').length).toBe(after);
    expect(world.messages('epochAccepted').at(-1)).toMatchObject({ epoch: 10 });
  });

  it('stores the cluster version, and never lowers it', () => {
    const world = AgentWorld.registered();
    const ping = (clusterVersion: string) => {
      world.sendFromMaster({ type: 'ping', clusterVersion });
      world.run(100);
      return readIdentity(world.storage, { cluster: 'mz' }, silentLog);
    };
    expect(ping('1.6')).toMatchObject({ format: 2, clusterVersion: '1.6', epoch: 10 });
    world.lead('m2', 11);
    world.restart();
    expect(ping('1.5')).toMatchObject({ format: 2, clusterVersion: '1.6', epoch: 11 });
    expect(() => ping('1.99')).toThrow('has the cluster version "1.99"');
  });

  it('resets its backoff when a recovering leader announces that it is ready', () => {
    const world = new AgentWorld();
    world.answers = false;
    world.lead('m1', 10);
    world.start();
    world.run(30_000);
    const before = world.messages('register').length;
    while (world.messages('register').length === before) world.run(10);
    world.answers = true;
    const leading = { type: 'leading', masterId: 'm1', epoch: 10, hostname: 'h', spreadMs: 500 };
    world.deliver('mz.agent.all', pack(leading));
    world.run(550);
    expect(world.messages('epochAccepted')).toHaveLength(1);
    expect(world.messages('register')).toHaveLength(before + 2);
  });

  it('follows an announcement at once, and then gives the busy leader time to reply', () => {
    const world = AgentWorld.registered();
    const before = world.messages('register').length;
    world.answers = false;
    world.lead('m2', 20);
    const leading = { type: 'leading', masterId: 'm2', epoch: 20, hostname: 'h', spreadMs: 0 };
    world.deliver('mz.agent.all', pack(leading));
    world.run(3);
    expect(world.messages('register')).toHaveLength(before + 1);
    world.run(350);
    expect(world.messages('register')).toHaveLength(before + 1);
    world.run(500);
    expect(world.messages('register')).toHaveLength(before + 2);
  });

  it('sends epochAccepted only after the epoch is checkpointed', () => {
    const world = new AgentWorld();
    world.lead('m1', 10);
    world.start();
    let storedFirst: boolean | undefined;
    let writes = 0;
    world.onPublished = (payload) => {
      if (Buffer.from(payload).includes('epochAccepted')) storedFirst = world.storage.done > writes;
      if (Buffer.from(payload).includes('register')) writes = world.storage.done;
    };
    world.run(1000);
    expect(storedFirst).toBe(true);
  });

  it('keeps the agent id across restarts, and gets a new one with an empty disk', () => {
    const world = AgentWorld.registered({ name: 'agent 1' });
    const { agentId } = world.agent;
    expect(agentId).toMatch(/^agent-1-[0-9a-f]{16}-S\d+$/);
    world.restart();
    expect(world.agent.agentId).toBe(agentId);
    world.crash();
    world.storage.wipe();
    world.restart();
    expect(world.agent.agentId).not.toBe(agentId);
  });

  it('is repeated with the next leader, and the previous one is fenced from then on', () => {
    const world = AgentWorld.registered();
    world.lead('m2', 20);
    world.run(1000);
    expect(world.messages('epochAccepted').map(({ epoch }) => epoch)).toEqual([10, 20]);
    world.sendFromMaster({ type: 'ping' }, { masterId: 'm1', epoch: 10 });
    world.run(10);
    expect(world.sent.at(-1)).toMatchObject({
      to: 'm1',
      message: { type: 'refused', epoch: 20, messageType: 'ping' },
    });
  });

  it('still fences the old epoch after a restart', () => {
    const world = AgentWorld.registered();
    world.lead('m2', 20);
    world.run(1000);
    world.crash();
    world.lead('m1', 10);
    world.start();
    world.run(1000);
    world.sendFromMaster({ type: 'ping' }, { masterId: 'm1', epoch: 10 });
    world.run(10);
    expect(world.messages('refused').at(-1)).toMatchObject({ epoch: 20 });
    expect(world.messages('epochAccepted').map(({ epoch }) => epoch)).toEqual([10, 20]);
  });

  it('follows a message with a newer epoch to a leader whose announcement has not arrived', () => {
    const world = AgentWorld.registered();
    world.sendFromMaster({ type: 'ping' }, { masterId: 'm2', epoch: 30 });
    world.run(1000);
    expect(world.sent.at(-1)).toMatchObject({ to: 'm2', message: { type: 'register', epoch: 30 } });
    expect(world.messages('pong')).toEqual([]);
  });

  it('is repeated when the master has been silent too long, and not while it pings', () => {
    const world = AgentWorld.registered();
    const registrations = () => world.messages('register').length;
    for (let seconds = 0; seconds < 10; seconds++) {
      world.sendFromMaster({ type: 'ping' });
      world.run(1000);
    }
    expect(registrations()).toBe(1);
    expect(world.messages('pong')).toHaveLength(10);
    world.run(6000);
    expect(registrations()).toBe(2);
  });

  it('precedes a launch that was in flight while the agent was paused', () => {
    const world = AgentWorld.registered();
    // As after SIGCONT: the message is read before any timer fires.
    world.clock.skip(20_000);
    world.deliver(
      `mz.agent.to.${world.agent.agentId}`,
      pack({ ...master('m1', 10), ...launchMessage('a.1') }),
    );
    world.run(2000);
    expect(world.messages('register')).toHaveLength(2);
    expect(world.processes.launches).toEqual([]);
    world.launch('a.1');
    expect(world.processes.launches).toHaveLength(1);
  });

  it('is not completed by a delayed reply to an earlier one, which a stale launch follows', () => {
    const world = AgentWorld.registered();
    const { round } = world.messages('register')[0]!;
    world.answers = false;
    world.run(20_000);
    const timing = { pingIntervalMs: 1000, pingTimeoutMs: 5000 };
    world.sendFromMaster({ type: 'registered', round, abandon: [], ...timing });
    world.launch('a.1');
    expect(world.processes.launches).toEqual([]);

    world.answers = true;
    world.run(5000);
    world.launch('b.1');
    expect(world.processes.launches).toMatchObject([{ sandbox: 'b.1' }]);
  });

  describe('of an agent that was removed between its registration and a retry of it', () => {
    /** The master has sent the launch of `a.1` after its first reply, and has given it up since. */
    function receiveFirstReply() {
      const world = AgentWorld.registered();
      world.answers = false;
      world.run(7_000);
      const { round } = world.messages('register').at(-1)!;
      const reply = (serial: number) => {
        const timing = { pingIntervalMs: 1000, pingTimeoutMs: 5000 };
        world.sendFromMaster({ type: 'registered', round, serial, abandon: [], ...timing });
      };
      const launch = (afterSerial: number) => {
        const message = { ...master('m1', 10), ...launchMessage('a.1'), afterSerial };
        world.deliver(`mz.agent.to.${world.agent.agentId}`, pack(message));
        world.run(10);
      };
      reply(1);
      return { world, reply, launch };
    }

    it('is not confirmed if the report lacks a launch that has arrived since', () => {
      const { world, reply, launch } = receiveFirstReply();
      launch(1);
      reply(2);
      expect(world.messages('epochAccepted').at(-1)).toMatchObject({ serial: 1 });
      world.answers = true;
      world.sendFromMaster({ type: 'registerAgain' });
      world.run(1000);
      expect(world.messages('register').at(-1)!.attempts).toMatchObject([{ attemptId: 'a.1' }]);
      expect(world.messages('epochAccepted')).toHaveLength(3);
    });

    it('voids a launch that its reply has overtaken', () => {
      const { world, reply, launch } = receiveFirstReply();
      reply(2);
      expect(world.messages('epochAccepted').at(-1)).toMatchObject({ serial: 2 });
      launch(1);
      expect(world.processes.launches).toEqual([]);
      launch(2);
      expect(world.processes.launches).toHaveLength(1);
    });
  });

  it('does not reuse a round after a restart, because a reply to it may still be in flight', () => {
    const world = AgentWorld.registered();
    world.crash();
    world.start();
    world.run(1000);
    const [before, after] = world.messages('register');
    expect(after!.round).not.toBe(before!.round);
  });

  it.each([
    ['never, if it was abandoned', true, 0],
    ['after it, where it is still wanted', false, 1],
  ])(
    'precedes the start of a launch that arrived just before the agent was paused: %s',
    (_what, isAbandoned, launches) => {
      const world = AgentWorld.registered();
      world.sendFromMaster(launchMessage('a.1'));
      // The checkpoint is in progress, and is durable when the agent resumes.
      world.clock.skip(20_000);
      if (isAbandoned) world.abandon = ['a.1' as AttemptId];
      world.run(0);
      expect(world.processes.launches).toEqual([]);
      world.run(2000);
      expect(world.messages('register')).toHaveLength(2);
      expect(world.processes.launches).toHaveLength(launches);
    },
  );

  it('is repeated when the master asks for it', () => {
    const world = AgentWorld.registered();
    world.sendFromMaster({ type: 'registerAgain' });
    world.run(1000);
    expect(world.messages('register')).toHaveLength(2);
  });

  it('lists all attempts, and leaves out their updates where they do not fit', () => {
    const world = AgentWorld.registered();
    world.acknowledges = false;
    const message = 'x'.repeat(900);
    world.processes.failures.set('a.1', message);
    world.launch('a.1');
    world.launch('b.1');
    world.run(100);
    world.transport.maxPayloadBytes = 1300;
    expect(world.updates('a.1')).toHaveLength(1);
    world.sendFromMaster({ type: 'registerAgain' });
    world.run(300);
    const [first] = world.messages('register').slice(-1);
    expect(first?.attempts.map(({ attemptId, state }) => [attemptId, state])).toEqual([
      ['a.1', 'TASK_FAILED'],
      ['b.1', 'TASK_RUNNING'],
    ]);
    expect(first?.attempts.every(({ unacknowledged }) => unacknowledged.length === 0)).toBe(true);
    // The updates follow immediately instead of after the retry delay.
    world.run(300);
    expect(world.updates('a.1')).toHaveLength(2);
  });

  it('fits into one message with the maximum number of attempts and the longest ids', () => {
    const attempts = Array.from({ length: limits.attemptsPerAgent }, (_, index) => {
      const taskId = String(index).padStart(128, 't');
      const resources = { cpus: 0.1, mem: 100.5, disk: 0.1, gpus: 0.5, ports: [[31000, 31009]] };
      const attemptId = `${taskId}.${'s'.repeat(16)}.${'1'.repeat(16)}`;
      return { attemptId, state: 'TASK_STARTING', resources, unacknowledged: [] };
    });
    expect(pack({ type: 'register', attempts }).length).toBeLessThan(0.9 * PAYLOAD_BYTES_MIN);
  });

  it('survives an invalid message', () => {
    const world = AgentWorld.registered();
    const said = world.sent.length;
    for (const bytes of [
      Uint8Array.of(),
      Uint8Array.of(0xc1, 1, 2),
      Buffer.from('{"type":"launch","epoch":10,"masterId":"m1"}'),
      Buffer.from('{"type":"kill","epoch":"10","masterId":"m1","attemptId":"a.1","graceMs":1}'),
      Buffer.from('{"type":"kill","epoch":10,"masterId":"m1","attemptId":"../a","graceMs":1}'),
      Buffer.from('{"type":"dance","epoch":10,"masterId":"m1"}'),
    ])
      world.deliver(`mz.agent.to.${world.agent.agentId}`, bytes);
    world.run(100);
    expect(world.sent.length).toBe(said);
  });
});

it('reports its state and its available resources for its znode', () => {
  const world = AgentWorld.registered();
  world.run(2000);
  expect(world.messages('presence')).toMatchObject([{ state: 'registered', available: total }]);
  world.launch('a.1');
  world.run(2000);
  expect(world.messages('presence').slice(1)).toMatchObject([{ available: { cpus: 3, mem: 960 } }]);
});
