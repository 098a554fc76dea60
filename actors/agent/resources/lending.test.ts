import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { NOTHING, type StandardResources } from '#protocol/resources/resources.ts';
import type { Lending } from '../../ports/lending.ts';
import { silentLog } from '../../testing/silent-log.ts';
import type { AgentOptions } from '../model/options.ts';
import { AgentWorld } from '../testing/world.ts';

const STEP_MS = 50;
const image = { container: { type: 'DOCKER', docker: { image: 'busybox' } } };

/** An agent of 4 cpus and 1024 MiB, on a host whose load the test sets. */
class LendingWorld extends AgentWorld {
  /** The cpus that each attempt uses. */
  readonly rates = new Map<string, number>();
  readonly runnable = new Set<string>();
  readonly raised = new Set<string>();
  readonly protectedMiB = new Map<string, number>();
  idleCpus = 4;
  isShortOfMemory = false;
  private idleCpuSeconds = 0;

  constructor(options: Partial<AgentOptions> = {}, port: Partial<Lending> = {}) {
    super({ timing: { starvationMs: 10_000 }, ...options });
    Object.assign(this.processes, {
      protectFromOom: (sandbox: string, mib: number) => this.protectedMiB.set(sandbox, mib),
    });
    this.processes.lending = {
      yieldsToImages: true,
      runsImages: true,
      readHost: () => ({
        idleCpuSeconds: this.idleCpuSeconds,
        isShortOfMemory: this.isShortOfMemory,
      }),
      raisePriority: (sandbox) => void this.raised.add(sandbox),
      isRunnable: (sandbox) => this.runnable.has(sandbox),
      ...port,
    };
    this.lead('m1', 10);
    this.start();
    this.run(1000);
  }

  own(attemptId: string, resources: Partial<StandardResources>, info?: object): void {
    this.launch(attemptId, { resources: { ...NOTHING, ...resources }, info });
  }

  borrow(attemptId: string, resources: Partial<StandardResources> = {}, info?: object): void {
    this.launch(attemptId, {
      resources: { ...NOTHING, cpus: 1, ...resources },
      revocable: true,
      info,
    });
  }

  promote(attemptId: string): void {
    this.sendFromMaster({ type: 'promote', attemptId: attemptId as AttemptId });
    this.run(5);
  }

  pass(ms: number): void {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      this.idleCpuSeconds += (this.idleCpus * STEP_MS) / 1000;
      for (const [sandbox, cpus] of this.rates) {
        const before = this.processes.usages.get(sandbox)?.cpuSeconds ?? 0;
        const cpuSeconds = before + (cpus * STEP_MS) / 1000;
        this.processes.usages.set(sandbox, { cpuSeconds, memBytes: 0, processes: 1 });
      }
      if (passed % 1000 === 0) this.sendFromMaster({ type: 'ping' });
      this.run(STEP_MS);
    }
  }

  get usage() {
    return this.messages('usage').at(-1)!;
  }

  end(attemptId: string) {
    return this.updates(attemptId).at(-1);
  }
}

describe('the estimate', () => {
  it('is what owners have and do not use, whatever revocable attempts use', () => {
    const world = new LendingWorld();
    world.own('owner.1', { cpus: 3 });
    world.rates.set('owner.1', 0.5);
    world.pass(3000);
    expect(world.usage.lendableCpus).toBe(2.5);

    world.borrow('a.1');
    world.rates.set('a.1', 3.5);
    world.idleCpus = 0;
    world.pass(3000);
    expect(world.usage).toMatchObject({ cpus: 4, revocableCpus: 3.5, lendableCpus: 2.5 });
  });

  it('does not exceed what the host has idle, and is 0 while memory is short', () => {
    const world = new LendingWorld();
    world.own('owner.1', { cpus: 4 });
    world.idleCpus = 1.5;
    world.pass(3000);
    expect(world.usage.lendableCpus).toBe(1.5);
    world.isShortOfMemory = true;
    world.pass(1000);
    expect(world.usage.lendableCpus).toBeUndefined();
    expect(world.usage.whyNotLending).toMatch(/short of memory/);
  });

  it('counts revocable attempts that end between two samples', () => {
    const world = new LendingWorld();
    world.own('owner.1', { cpus: 1 });
    world.pass(2000);
    world.idleCpus = 0;
    for (let number = 1; number <= 60; number++) {
      world.borrow(`a.${number}`);
      world.pass(50);
      world.processes.end(`a.${number}`, { kind: 'exited', exitCode: 0, cpuSeconds: 0.055 });
    }
    expect(world.usage.lendableCpus).toBeGreaterThan(0.9);
    expect(world.usage.revocableCpus).toBeGreaterThan(0.9);
  });

  it('follows a pause of the owner within half a second while cpus are lent', () => {
    const world = new LendingWorld();
    world.own('owner.1', { cpus: 4 });
    world.borrow('a.1');
    world.rates.set('owner.1', 4);
    world.pass(3000);
    expect(world.usage.lendableCpus).toBeUndefined();
    world.rates.set('owner.1', 0);
    world.pass(400);
    expect(world.usage.lendableCpus).toBe(4);
  });

  it('can be fixed, up to the allocated cpus', () => {
    const world = new LendingWorld({ lendableCpus: 3 });
    world.idleCpus = 0;
    world.own('owner.1', { cpus: 2 });
    world.pass(1000);
    expect(world.usage.lendableCpus).toBe(2);
  });
});

describe('a revocable launch', () => {
  it('needs no free cpus, but free memory', () => {
    const world = new LendingWorld();
    world.own('owner.1', { cpus: 4, mem: 512 });
    world.borrow('a.1', { mem: 512 });
    world.borrow('b.1', { mem: 1 });
    expect(world.processes.launches.map(({ isRevocable }) => isRevocable)).toEqual([
      undefined,
      true,
    ]);
    expect(world.end('b.1')).toMatchObject({ reason: 'REASON_INSUFFICIENT_RESOURCES' });
  });

  it('does not delay an ordinary launch while it starves before its start', () => {
    const world = new LendingWorld();
    world.processes.launchMs = 10_000;
    for (let number = 1; number <= 16; number++) world.borrow(`a.${number}`);
    world.own('owner.1', { cpus: 1 });
    expect(world.processes.launches.map(({ sandbox }) => sandbox)).toContain('owner.1');
  });

  it('is rejected by an agent without idle priority, which says why at its registration', () => {
    const world = AgentWorld.registered({ whyNotLending: '--isolation none' });
    world.launch('a.1', { revocable: true });
    expect(world.states('a.1')).toEqual(['TASK_LOST']);
    expect(world.messages('register')[0]!.info.whyNotLending).toBe('--isolation none');
  });

  it('does not run beside a container to which it would not yield', () => {
    const world = new LendingWorld({}, { yieldsToImages: false, runsImages: false });
    world.borrow('a.1');
    world.borrow('b.1', {}, image);
    expect(world.end('b.1')).toMatchObject({ reason: 'REASON_INSUFFICIENT_RESOURCES' });
    world.own('owner.1', { cpus: 4 }, image);
    world.pass(2000);
    expect(world.end('a.1')).toMatchObject({ revocation: 'evicted' });
    expect(world.usage.lendableCpus).toBeUndefined();
    expect(world.usage.whyNotLending).toMatch(/container/);
  });
});

describe('eviction', () => {
  it('kills the youngest that suffice, and the ordinary attempt starts when they have exited', () => {
    const world = new LendingWorld();
    world.processes.onSignal = () => undefined;
    world.borrow('old.1', { mem: 400 });
    world.borrow('young.1', { mem: 400 });
    world.borrow('small.1', { mem: 10 });
    world.own('owner.1', { cpus: 1, mem: 500 });
    world.own('next.1', { cpus: 1, mem: 500 }, { series: 'owner.1' });
    world.borrow('late.1', { mem: 100 });
    expect(world.processes.running()).toEqual(['old.1', 'young.1', 'small.1']);
    expect(world.processes.all.get('young.1')!.signals).toContain('SIGKILL');
    expect([...world.raised]).toEqual(['young.1']);

    world.processes.end('young.1', { kind: 'signalled', signal: 'SIGKILL' });
    world.run(10);
    expect(world.processes.running()).toEqual(['old.1', 'small.1', 'owner.1']);
    expect(world.end('young.1')).toMatchObject({
      state: 'TASK_KILLED',
      reason: 'REASON_CONTAINER_PREEMPTED',
      revocation: 'evicted',
    });
    world.processes.end('owner.1', { kind: 'exited', exitCode: 0 });
    world.run(10);
    expect(world.processes.running()).toContain('next.1');
  });

  it('says in the log what a launch waits for, if an attempt does not exit', () => {
    const info = vi.spyOn(silentLog, 'info');
    onTestFinished(() => info.mockRestore());
    const world = new LendingWorld();
    world.processes.onSignal = () => undefined;
    world.borrow('a.1', { mem: 1000 });
    world.own('owner.1', { cpus: 1, mem: 500 });
    expect(info).toHaveBeenCalledWith(
      'launch waits for evicted attempts',
      expect.objectContaining({ attemptId: 'owner.1', evicted: ['a.1'] }),
    );
  });

  it('frees a port, and does not start a launch that was killed meanwhile', () => {
    const world = new LendingWorld();
    world.processes.onSignal = () => undefined;
    world.borrow('a.1', { ports: [[31000, 31001]] });
    world.hostUsage.listening.add(31000).add(31001);
    world.own('killed.1', { ports: [[31001, 31001]] });
    world.own('owner.1', { ports: [[31000, 31000]] });
    world.kill('killed.1', 0);
    world.hostUsage.listening.clear();
    world.processes.end('a.1', { kind: 'signalled', signal: 'SIGKILL' });
    world.run(10);
    expect(world.processes.running()).toEqual(['owner.1']);
  });
});

describe('an agent that restarts without idle priority', () => {
  it('evicts its revocable attempts', () => {
    const world = new LendingWorld();
    world.own('owner.1', { cpus: 4 });
    world.borrow('a.1');
    world.processes.lending = undefined;
    world.restart();
    expect(world.processes.running()).toEqual(['owner.1']);
    expect(world.end('a.1')).toMatchObject({ revocation: 'evicted' });
  });
});

describe('promotion', () => {
  it('makes the running attempt ordinary, also across a restart', () => {
    const world = new LendingWorld();
    world.borrow('a.1', { mem: 512 });
    world.borrow('b.1', { mem: 512 });
    world.promote('b.1');
    world.promote('b.1');
    expect([...world.raised]).toEqual(['b.1']);

    world.restart();
    const reported = world.messages('register').at(-1)!.attempts;
    expect(reported.map(({ revocable }) => revocable)).toEqual([true, undefined]);
    world.own('owner.1', { cpus: 3, mem: 512 });
    world.run(10);
    expect(world.processes.running()).toEqual(['b.1', 'owner.1']);
    expect(world.processes.launches).toHaveLength(3);
  });

  it('waits until the cpus are free', () => {
    const world = new LendingWorld();
    world.own('owner.1', { cpus: 4 });
    world.borrow('a.1');
    world.promote('a.1');
    world.pass(1000);
    expect(world.usage.attempts.at(-1)).toMatchObject({ attemptId: 'a.1', revocable: true });
  });
});

describe('a revocable attempt', () => {
  it('starves only if it is runnable and gets almost nothing, after which lending pauses', () => {
    const world = new LendingWorld();
    world.own('owner.1', { cpus: 4 });
    for (const attemptId of ['starved.1', 'asleep.1']) world.borrow(attemptId);
    world.borrow('single.1', { cpus: 4 });
    world.rates.set('starved.1', 0.01).set('single.1', 0.1);
    world.runnable.add('starved.1').add('single.1');
    world.pass(9000);
    expect(world.processes.running()).toHaveLength(4);
    world.pass(3000);
    expect(world.processes.running()).toEqual(['owner.1', 'asleep.1', 'single.1']);
    expect(world.end('starved.1')).toMatchObject({ revocation: 'starved' });
    expect(world.usage.lendableCpus).toBeUndefined();
    world.pass(10_000);
    expect(world.usage.lendableCpus).toBe(4);
  });

  it("is revoked if the host's memory runs out, and fails at its own limit", () => {
    const world = new LendingWorld();
    const limitation = {
      reason: 'REASON_CONTAINER_LIMITATION_MEMORY',
      message: 'no memory',
    } as const;
    const killed = { kind: 'signalled', signal: 'SIGKILL' } as const;
    for (const attemptId of ['host.1', 'own.1']) world.borrow(attemptId);
    world.processes.end('host.1', { ...killed, limitation: { ...limitation, isOfHost: true } });
    world.processes.end('own.1', { ...killed, limitation });
    world.run(10);
    expect(world.end('host.1')).toMatchObject({ state: 'TASK_KILLED', revocation: 'outOfMemory' });
    expect(world.end('own.1')).toMatchObject({ state: 'TASK_FAILED' });
  });

  it('protects owners from the OOM killer only while cpus are lent', () => {
    const world = new LendingWorld();
    world.own('owner.1', { cpus: 4 });
    world.pass(2000);
    expect(world.protectedMiB.size).toBe(0);
    world.borrow('a.1');
    world.pass(1000);
    expect([...world.protectedMiB]).toEqual([['owner.1', Infinity]]);
    world.kill('a.1', 0);
    world.pass(400);
    expect([...world.protectedMiB]).toEqual([['owner.1', 0]]);
  });
});
