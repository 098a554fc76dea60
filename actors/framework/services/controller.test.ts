import { beforeEach, describe, expect, test } from 'vitest';
import type { VirtualTransport } from '../../client/testing/virtual-world.ts';
import { VirtualWorld } from '../../client/testing/virtual-world.ts';
import { NatsLink } from '../sdk/nats-link.ts';
import { FakeMaster } from '../testing/fake-master.ts';
import { ServiceController } from './controller.ts';
import type { InstanceRecord, ServiceSpec } from './spec.ts';

const spec: ServiceSpec = {
  name: 'web',
  command: 'serve $PORT0',
  env: {},
  resources: { cpus: 1, mem: 64, disk: 0, gpus: 0, ports: 1 },
  killGraceSeconds: 1,
};

let world: VirtualWorld;
let master: FakeMaster;
/** The registered instances. Like the tree, this outlives the controllers. */
let registered: Map<string, InstanceRecord>;
let runs = 0;

interface Run {
  readonly controller: ServiceController;
  readonly transport: VirtualTransport;
  readonly onEnded: string[];
  /** Simulates a crash: the process neither receives nor sends anything. */
  crash(): void;
}

/** Starts a process of the service under the shared framework id. */
function start(instances = 3, more: Partial<ServiceSpec> = {}): Run {
  const ports = world.ports(`keeper${++runs}`);
  const link = new NatsLink(ports, {
    cluster: 'mz',
    info: { user: '', name: 'web', id: { value: 'service-web' }, failover_timeout: 3600 },
  });
  const onEnded: string[] = [];
  const controller = new ServiceController(link, {
    clock: ports.clock,
    random: ports.random,
    log: ports.log,
    spec: { ...spec, ...more },
    registry: {
      register: (record) => registered.set(record.id, record),
      withdraw: (id) => registered.delete(id),
    },
    records: new Map(registered),
    onEnded: (message) => onEnded.push(message),
  });
  controller.scaleTo(instances);
  link.open();
  const crash = () => {
    controller.stop();
    ports.transport.setConnected(false);
    link.close();
  };
  return { controller, transport: ports.transport, onEnded, crash };
}

const running = () => master.cluster.running('service-web');
const began = () => master.cluster.began.length;
const agentsOf = () =>
  running()
    .map((id) => master.cluster.tasks.get(id)!.agentId)
    .sort();
const untilRunning = (count: number, withinMs = 30_000) =>
  world.runUntil(
    () =>
      running().length === count &&
      [...registered.values()].every(({ state }) => state === 'running') &&
      registered.size === count,
    withinMs,
  );

beforeEach(() => {
  world = new VirtualWorld();
  master = new FakeMaster(world);
  registered = new Map();
  for (const id of ['a1', 'a2', 'a3']) master.cluster.addAgent(id);
  master.lead();
});

describe('a service', () => {
  test('runs the desired instances, one per agent, and registers them', () => {
    start();
    untilRunning(3);
    expect(agentsOf()).toEqual(['a1', 'a2', 'a3']);
    const [record] = registered.values();
    expect(record).toMatchObject({ agentId: 'a1', hostname: 'host-a1', ports: [31000] });
    const { command } = master.cluster.tasks.get(record!.id)!.info;
    expect(command).toMatchObject({ shell: true, value: 'serve $PORT0' });
  });

  test('with a health check, registers only healthy instances as running, and kills unhealthy ones first', () => {
    const { controller } = start(2, { healthCheck: { http: {} } });
    world.run(5000);
    const states = () => [...registered.values()].map(({ state }) => state);
    const checked = (id: string, healthy: boolean) => {
      master.cluster.enterById(id, 'TASK_RUNNING', undefined, healthy);
      world.run(1000);
    };
    expect(states()).toEqual(['starting', 'starting']);
    for (const id of controller.ids) checked(id, true);
    checked(controller.ids[0]!, false);
    expect(states()).toEqual(['unhealthy', 'running']);
    controller.scaleTo(1);
    world.run(5000);
    expect(states()).toEqual(['running']);
  });

  test('suppresses offers while no instance is missing, and revives when one is', () => {
    start();
    untilRunning(3);
    world.run(2000);
    expect(master.isSuppressed('service-web')).toBe(true);
    expect(master.offersOf('service-web')).toEqual([]);
    master.cluster.enterById(running()[0]!, 'TASK_FAILED');
    world.run(2000);
    untilRunning(3);
  });

  test('launches no surplus instances while offers come and go', () => {
    start();
    untilRunning(3);
    world.run(120_000);
    expect(began()).toBe(3);
  });

  test('places several instances on one agent if there is no other', () => {
    master.removeAgent('a2');
    master.removeAgent('a3');
    start();
    untilRunning(3);
    expect(agentsOf()).toEqual(['a1', 'a1', 'a1']);
    expect(new Set([...registered.values()].flatMap(({ ports }) => ports)).size).toBe(3);
  });

  test('waits for resources, and launches when they become available', () => {
    for (const id of ['a1', 'a2', 'a3']) master.cluster.removeAgent(id);
    start();
    world.run(20_000);
    expect(began()).toBe(0);
    master.cluster.addAgent('a4', { cpus: 2 });
    untilRunning(2);
    master.cluster.addAgent('a5');
    untilRunning(3);
  });

  test('immediately replaces an instance that ends after a long run', () => {
    start();
    untilRunning(3);
    world.run(15_000);
    const [first] = running();
    master.cluster.enterById(first!, 'TASK_FINISHED');
    untilRunning(3, 500);
    expect(running()).not.toContain(first);
  });

  test('replaces crashing instances with increasing backoff', () => {
    start(1);
    for (let count = 0; count < 300; count++) {
      world.run(1000);
      for (const id of running()) master.cluster.enterById(id, 'TASK_FAILED');
    }
    expect(began()).toBeGreaterThan(5);
    expect(began()).toBeLessThan(15);
    untilRunning(1, 65_000);
  });

  test('replaces the instances of a lost agent on the other agents', () => {
    start();
    untilRunning(3);
    master.removeAgent('a1');
    untilRunning(3, 3000);
    expect(agentsOf()).not.toContain('a1');
  });

  test('replaces an unreachable instance, and kills the surplus when it returns', () => {
    start();
    untilRunning(3);
    const [first] = running();
    master.cluster.enterById(first!, 'TASK_UNREACHABLE');
    world.runUntil(() => running().length === 4, 3000);
    expect(registered.has(first!)).toBe(false);
    master.cluster.enterById(first!, 'TASK_RUNNING');
    untilRunning(3, 3000);
  });

  test('replaces an instance that was killed externally', () => {
    start();
    untilRunning(3);
    const [first] = running();
    master.cluster.enterById(first!, 'TASK_KILLED');
    untilRunning(3, 3000);
  });
});

describe('scaling', () => {
  test('up: the emptiest agents get the new ones', () => {
    const { controller } = start();
    untilRunning(3);
    const before = running();
    controller.scaleTo(5);
    untilRunning(5);
    expect(running()).toEqual(expect.arrayContaining(before));
    expect(agentsOf().filter((id) => id === 'a1').length).toBeLessThanOrEqual(2);
  });

  test('down: the fullest agents lose theirs, the youngest first', () => {
    const { controller } = start(5);
    untilRunning(5);
    controller.scaleTo(3);
    untilRunning(3);
    expect(agentsOf()).toEqual(['a1', 'a2', 'a3']);
    controller.scaleTo(0);
    untilRunning(0);
  });

  test('down, even if the kill was lost in a failover', () => {
    const { controller } = start();
    untilRunning(3);
    world.intercept = ({ from }) => (from.startsWith('keeper') ? 'lose' : 'deliver');
    controller.scaleTo(2);
    world.run(100);
    master.lead();
    world.intercept = () => 'deliver';
    untilRunning(2, 40_000);
    expect(began()).toBe(3);
  });
});

describe('a restarted process', () => {
  test('adopts the instances of its predecessor', () => {
    const first = start();
    untilRunning(3);
    const before = running();
    first.crash();
    world.run(30_000);
    const second = start();
    world.run(20_000);
    expect(running()).toEqual(before);
    expect(began()).toBe(3);
    expect([...second.controller.ids].sort()).toEqual([...before].sort());
  });

  test('replaces and unregisters instances that ended in the meantime', () => {
    const first = start();
    untilRunning(3);
    first.crash();
    const [gone] = running();
    master.cluster.enterById(gone!, 'TASK_FAILED');
    start();
    untilRunning(3);
    expect(running()).not.toContain(gone);
    expect(registered.has(gone!)).toBe(false);
  });

  test('launches nothing before reconciliation is complete', () => {
    const first = start();
    untilRunning(3);
    first.crash();
    world.intercept = ({ from, to }) =>
      from.startsWith('master') && to.startsWith('keeper') ? { delayMs: 900 } : 'deliver';
    start();
    world.run(30_000);
    expect(began()).toBe(3);
  });

  test('replaces an instance that has no registered address', () => {
    const first = start();
    untilRunning(3);
    first.crash();
    const [unknown] = running();
    registered.delete(unknown!);
    start();
    untilRunning(3);
    expect(running()).not.toContain(unknown);
  });

  test('stops when another process takes over', () => {
    const first = start();
    untilRunning(3);
    start(4);
    untilRunning(4);
    expect(first.onEnded).toEqual(['Framework failed over']);
    world.run(30_000);
    expect(running()).toHaveLength(4);
  });
});

describe('the end', () => {
  test('drain kills all instances and then reports completion', () => {
    const { controller } = start();
    untilRunning(3);
    const done: string[] = [];
    controller.drain(() => done.push('drained'));
    expect(done).toEqual([]);
    untilRunning(0);
    world.run(100);
    expect(done).toEqual(['drained']);
    controller.teardown(() => done.push('torn down'));
    world.run(60_000);
    expect(done).toEqual(['drained', 'torn down']);
    expect(began()).toBe(3);
  });

  test('reports an external teardown', () => {
    const { onEnded } = start();
    untilRunning(3);
    master.tearDown('service-web');
    world.run(1000);
    expect(onEnded).toEqual(['Framework has been removed']);
  });
});

describe('with lost, duplicated and delayed messages, and crashes', () => {
  test.each(Array.from({ length: 25 }, (_, seed) => seed + 1))(
    'the instance count never exceeds the desired count, and converges to it (seed %i)',
    (seed) => {
      let state = seed;
      const next = () => {
        state = (Math.imul(state, 1_103_515_245) + 12_345) & 0x7fffffff;
        return (state >> 8) / 0x800000;
      };
      const lastAtMs = new Map<string, number>();
      world.intercept = ({ from, to }) => {
        const fate = next();
        if (fate < 0.03) return 'lose';
        if (fate < 0.06) return 'repeat';
        // A delayed message also delays those after it.
        const nowMs = world.clock.monotonicMs();
        const atMs = Math.max(
          lastAtMs.get(`${from} ${to}`) ?? 0,
          nowMs + (fate < 0.2 ? next() * 300 : 0),
        );
        lastAtMs.set(`${from} ${to}`, atMs);
        return { delayMs: atMs - nowMs };
      };
      let run = start();
      for (let second = 0; second < 120; second++) {
        world.run(1000);
        const chance = next();
        if (chance < 0.05) master.lead();
        else if (chance < 0.08) {
          run.crash();
          run = start();
        } else if (chance < 0.2 && running().length > 0)
          master.cluster.enterById(running()[0]!, 'TASK_FAILED');
        expect(running().length).toBeLessThanOrEqual(3);
      }
      world.intercept = () => 'deliver';
      untilRunning(3, 90_000);
      world.run(30_000);
      expect(running()).toHaveLength(3);
      expect([...registered.keys()].sort()).toEqual(running().sort());
    },
  );
});
