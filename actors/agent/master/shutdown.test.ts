/** Tests attempts across an agent shutdown, a host reboot and a change of the wall clock. */
import { expect, it, vi } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { HostShutdown } from '../../ports/host-shutdown.ts';
import type { AgentOptions } from '../model/options.ts';
import type { Uptime } from '../model/run-time.ts';
import { AgentWorld, launchMessage } from '../testing/world.ts';

const HOUR_MS = 3_600_000;
const DB_VARIABLES = [
  { name: 'MESOZOO_SERVICE', value: 'db' },
  { name: 'MESOZOO_INSTANCE', value: '0' },
];
const DB_COMMAND = { shell: true, value: 'db', environment: { variables: DB_VARIABLES } };

function running(options: Partial<AgentOptions> = {}) {
  const host = { bootId: 'first' };
  const uptime = () => ({ ...host, ms: world.clock.monotonicMs() });
  const world: AgentWorld = AgentWorld.registered({ uptime, ...options });
  world.launch('a.1', { timeoutMs: 60_000 });
  const last = () =>
    [
      ...world.updates('a.1'),
      ...world.messages('register').flatMap(({ attempts }) => attempts[0]?.unacknowledged ?? []),
    ].sort((a, b) => b.number - a.number)[0];
  return { world, host, last };
}

it('a shutdown leaves running attempts alone, and releases those that have not begun', () => {
  const { world } = running();
  world.sendFromMaster(launchMessage('b.1'));
  const stopped = world.stop();
  world.run(100);
  expect(stopped.done).toBe(true);
  expect(world.agent.shutdownReport).toEqual({ ended: 0, running: 1 });
  expect(world.sent.at(-1)?.message).toMatchObject({ type: 'leaving', restarts: true });
  expect(world.updates('b.1')).toMatchObject([{ reason: 'REASON_AGENT_DRAINING' }]);
  world.restart();
  expect(world.states('a.1')).toEqual(['TASK_RUNNING']);
});

it('a shutdown that requeues reports its tasks as lost with their host', () => {
  const { world, last } = running({ tasksAtStop: () => 'requeue' });
  world.stop();
  world.run(100);
  expect(last()).toMatchObject({ state: 'TASK_LOST', reason: 'REASON_AGENT_RESTARTED' });
  expect(world.sent.at(-1)?.message).toMatchObject({ type: 'leaving', restarts: false });
});

it('an instance that no master retires gets its full grace period', () => {
  const world = AgentWorld.registered({ tasksAtStop: () => 'requeue' });
  world.launch('db.1', { killGraceMs: 60_000, info: { command: DB_COMMAND } });
  world.launch('batch.1');
  const { onSignal } = world.processes;
  world.processes.onSignal = (process, signal) => signal === 'SIGKILL' && onSignal(process, signal);
  const stopped = world.stop();
  world.run(60_000);
  expect(world.messages('draining').at(-1)).toMatchObject({ instances: ['db.1'] });
  expect([world.states('batch.1').at(-1), world.states('db.1').at(-1)]).toEqual([
    'TASK_LOST',
    'TASK_KILLING',
  ]);
  world.run(10_000);
  expect(stopped.done).toBe(true);
  expect(world.updates('db.1').at(-1)?.message).toContain('after its grace period of 60 s');
  expect(world.agent.shutdownReport?.killed).toEqual([{ name: 'db[0]', graceSeconds: 60 }]);
});

const WARNING = { completion_warning: { signal: 'SIGUSR1', before: { nanoseconds: 20e9 } } };

/** Runs a task that ignores its signals, with a warning of 20 s and a grace period of 30 s. */
function runSlowTask(host: Partial<HostShutdown> = {}, options: Partial<AgentOptions> = {}) {
  const statuses = new Set<string>();
  const hostShutdown: HostShutdown = {
    readCatalog: () => [],
    readPeers: () => ({ instances: [], isComplete: true }),
    publish: ([first]) => first && statuses.add(`${first.index} ${first.status}`),
    withdraw: () => true,
    isHurried: () => false,
    readTimeLeftMs: () => Infinity,
    ...host,
  };
  const world = AgentWorld.registered({ tasksAtStop: () => 'requeue', hostShutdown, ...options });
  const variables = [{ name: 'MESOZOO_TASK_NUMBER', value: '12' }];
  const command = { shell: true, value: 'train', environment: { variables } };
  const launch = launchMessage('7.1', { killGraceMs: 30_000, info: { ...WARNING, command } });
  world.sendFromMaster({ ...launch, prerequisites: [] });
  world.run(100);
  const signals: [string, number][] = [];
  const { onSignal } = world.processes;
  let beganAtMs = 0;
  world.processes.onSignal = (process, signal) => {
    signals.push([signal, Math.round((world.clock.monotonicMs() - beganAtMs) / 1000)]);
    if (signal === 'SIGKILL') onSignal(process, signal);
  };
  const stop = () => {
    beganAtMs = world.clock.monotonicMs();
    const stopped = world.stop();
    world.run(100_000);
    expect(stopped.done).toBe(true);
    return Object.fromEntries(signals.toReversed());
  };
  return { world, stop, statuses };
}

it('a task gets its warning and its grace period, says so, and is requeued', () => {
  const { world, stop, statuses } = runSlowTask();
  expect(stop()).toEqual({ SIGUSR1: 0, SIGTERM: 20, SIGKILL: 50 });
  expect([...statuses]).toEqual([
    '12 has up to 20 s to save after its warning',
    '12 has up to 30 s to exit',
  ]);
  expect(world.updates('7.1').at(-1)).toMatchObject({ reason: 'REASON_AGENT_RESTARTED' });
});

it('a task gets the same time from an agent that has lost its master', () => {
  const { world, stop } = runSlowTask();
  world.answers = false;
  world.restart();
  expect(stop()).toEqual({ SIGUSR1: 0, SIGTERM: 20, SIGKILL: 50 });
});

it('a warning lasts no longer than the operator allows', () => {
  const { stop } = runSlowTask({}, { timing: { warningMsMax: 5000 } });
  expect(stop()).toEqual({ SIGUSR1: 0, SIGTERM: 5, SIGKILL: 35 });
});

it("the init system's deadline shortens the warning before the grace period", () => {
  const { stop } = runSlowTask({ readTimeLeftMs: () => 50_000 });
  expect(stop()).toEqual({ SIGUSR1: 0, SIGTERM: 10, SIGKILL: 39 });
});

it('a hurry ends the warning, and leaves 3 s', () => {
  let polls = 0;
  const { world, stop } = runSlowTask({ isHurried: () => ++polls > 25 });
  expect(stop()).toEqual({ SIGUSR1: 0, SIGTERM: 5, SIGKILL: 8 });
  expect(world.updates('7.1').at(-1)).toMatchObject({ reason: 'REASON_AGENT_RESTARTED' });
});

it.each([
  ['a kill', (world: AgentWorld) => world.kill('a.1', 3000), 'TASK_KILLED'],
  ['a shutdown', (world: AgentWorld) => void world.stop(), 'TASK_LOST'],
])('%s signals without the journal, and the exit is not taken for a result', (_, stop, state) => {
  const { world, last } = running({ tasksAtStop: () => 'requeue' });
  const append = vi.spyOn(world.storage, 'append').mockImplementation(() => undefined);
  world.processes.onSignal = () => world.processes.end('a.1', { kind: 'exited', exitCode: 0 });
  stop(world);
  world.run(2000);
  expect(world.processes.all.get('a.1')!.signals).toEqual(['SIGTERM']);
  append.mockRestore();
  world.restart();
  expect(last()?.state).toBe(state);
});

it('an agent that cannot rewrite its journal starts, and kills', () => {
  const { world } = running();
  vi.spyOn(world.storage, 'truncate').mockImplementation(() => {
    throw new MesozooError('DISK_FAILED', 'EPERM');
  });
  for (const write of ['append', 'replace'] as const)
    vi.spyOn(world.storage, write).mockImplementation(() => undefined);
  world.restart();
  world.kill('a.1', 3000);
  world.run(2000);
  expect(world.processes.running()).toEqual([]);
});

it.each([
  ['an instance leaves the signal to its image', DB_COMMAND, undefined],
  ['a batch task gets SIGTERM', { shell: true, value: 'batch' }, 'SIGTERM'],
])('with terminatesCommandOnly, %s', (_, command, signal) => {
  const world = AgentWorld.registered();
  const { terminate } = Object.assign(world.processes, { terminate: vi.fn() });
  // An agent looks for the optional methods of its ports when it starts.
  world.restart();
  world.launch('a.1', { info: { command: { ...command, terminatesCommandOnly: true } } });
  world.kill('a.1', 1000);
  world.run(100);
  expect(terminate.mock.calls).toEqual([[expect.anything(), signal, 'command']]);
});

/** Stops an agent with ada's `db`, while another agent waits for a dependent of `owner`. */
function stopBesideDependent(owner: string, timeLeftMs = Infinity, killGraceMs = 30_000) {
  const times = { delaySeconds: 0, timeoutSeconds: 0, graceSeconds: 0 };
  const entry = { listeners: [], endpoints: [], countsRequests: false };
  const hostShutdown: HostShutdown = {
    readCatalog: () => [
      { ...entry, name: 'db', stop: { ...times, owner: 'ada', dependsOn: [] } },
      { ...entry, name: 'web', stop: { ...times, owner, dependsOn: ['db'] } },
    ],
    readPeers: () => ({
      instances: [{ service: 'web', index: '0', status: '' }],
      isComplete: true,
    }),
    publish: () => undefined,
    withdraw: () => true,
    isHurried: () => false,
    readTimeLeftMs: () => timeLeftMs,
  };
  const world = AgentWorld.registered({ tasksAtStop: () => 'requeue', hostShutdown });
  world.launch('db.1', { killGraceMs, info: { command: DB_COMMAND } });
  world.stop();
  return world;
}

it.each([
  [30, 80, 30],
  [600, 55, 55],
])(
  'with two minutes left, a grace period of %i s begins after %i s and lasts about %i s',
  (graceSeconds, waitSeconds, grantedSeconds) => {
    const world = stopBesideDependent('ada', 120_000, graceSeconds * 1000);
    const { onSignal } = world.processes;
    world.processes.onSignal = (one, signal) => signal === 'SIGKILL' && onSignal(one, signal);
    world.run(waitSeconds * 1000 - 1000);
    expect(world.states('db.1').at(-1)).toBe('TASK_RUNNING');
    world.run(grantedSeconds * 1000 - 1000);
    expect(world.states('db.1').at(-1)).toBe('TASK_KILLING');
    world.run(3000);
    expect(world.updates('db.1').at(-1)?.message).toContain('killed after its grace period');
  },
);

it.each([
  ['ada', 'TASK_RUNNING'],
  ['eve', 'TASK_LOST'],
])("after two minutes, ada's service with a slow dependent of %s is in %s", (owner, state) => {
  const world = stopBesideDependent(owner);
  world.run(110_000);
  expect(world.states('db.1').at(-1)).toBe('TASK_RUNNING');
  world.run(20_000);
  expect(world.states('db.1').at(-1)).toBe(state);
});

it.each([HOUR_MS, -HOUR_MS])('a timeout holds when the clock jumps by %i ms', (jumpMs) => {
  const { world, last } = running();
  world.clock.wallOffsetMs += jumpMs;
  world.restart();
  world.run(58_000);
  expect(last()?.state).toBe('TASK_RUNNING');
  world.run(3_000);
  expect(last()?.reason).toBe('REASON_MAX_COMPLETION_TIME_REACHED');
  expect(last()?.used?.wallSeconds).toBeCloseTo(60, 0);
});

it.each([
  [0, 0],
  [HOUR_MS, 0],
  [0, HOUR_MS],
  [-HOUR_MS, 0],
  [0, -HOUR_MS],
])(
  'an exit while the agent was down gets the right time (clock jumps by %i before, %i after)',
  (before, after) => {
    const { world, last } = running();
    const { clock } = world;
    world.crash();
    clock.advance(10_000);
    clock.wallOffsetMs += before;
    const atMs = clock.wallMs();
    world.processes.end('a.1', { kind: 'exited', exitCode: 7, atMs });
    clock.wallOffsetMs += after;
    clock.advance(100_000);
    world.restart();
    expect(last()).toMatchObject({
      reason: 'REASON_COMMAND_EXITED',
      exitCode: 7,
      atMs: atMs + after,
    });
    if (before !== after) expect(last()?.used?.wallSeconds).toBeCloseTo(10, 0);
  },
);

it.each([
  ['first', 'REASON_EXIT_UNKNOWN'],
  ['second', 'REASON_AGENT_RESTARTED'],
])('what is gone in the %s boot is lost with %s', (bootId, reason) => {
  const { world, host, last } = running();
  world.crash();
  world.processes.end('a.1', { kind: 'vanished' });
  host.bootId = bootId;
  world.restart();
  expect(last()).toMatchObject({ state: 'TASK_LOST', reason });
});

it.each([
  { kind: 'exited', exitCode: 0 },
  { kind: 'exited', exitCode: 3 },
  { kind: 'signalled', signal: 'SIGTERM' },
] as const)('%j during a shutdown of the host is no result', (end) => {
  const { world, last } = running();
  world.processes.end('a.1', { ...end, duringShutdown: true });
  world.run(100);
  expect(last()).toMatchObject({ state: 'TASK_LOST', reason: 'REASON_AGENT_RESTARTED' });
  expect(last()?.exitCode).toBeUndefined();
});

it('an attempt that was being killed when the host shut down stays killed', () => {
  const { world, last } = running({ tasksAtStop: () => 'requeue' });
  world.processes.signal = () => undefined;
  world.kill('a.1', 30_000);
  world.stop();
  world.run(100);
  world.processes.end('a.1', { kind: 'signalled', signal: 'SIGTERM', duringShutdown: true });
  world.run(100);
  expect(last()?.state).toBe('TASK_KILLED');
});

it('the time for which the host was without power is not run time', () => {
  const uptimeRecord = {
    previous: undefined as Uptime | undefined,
    save() {
      this.previous = { bootId: host.bootId, ms: world.clock.monotonicMs() };
    },
  };
  const { world, host, last } = running({ uptimeRecord });
  const startedAtMs = last()!.atMs;
  world.run(9000);
  world.crash();
  world.processes.end('a.1', { kind: 'vanished', duringShutdown: true });
  world.clock.advance(HOUR_MS);
  host.bootId = 'second';
  world.restart();
  expect(last()!.atMs - startedAtMs).toBeGreaterThan(7000);
  expect(last()!.atMs - startedAtMs).toBeLessThanOrEqual(9100);
});

it.each([
  ['second', 1, { state: 'TASK_LOST', hostCrashed: true }],
  ['first', 2, { state: 'TASK_RUNNING' }],
])('a batch attempt whose start has left no record, in the %s boot', (bootId, launches, update) => {
  const host = { bootId: 'first' };
  const uptime = () => ({ ...host, ms: world.clock.monotonicMs() });
  const world: AgentWorld = AgentWorld.registered({ uptime });
  const launch = vi.spyOn(world.processes, 'launch').mockImplementationOnce(() => undefined);
  world.sendFromMaster({ ...launchMessage('a.1'), prerequisites: [] });
  world.run(100);
  host.bootId = bootId;
  world.restart();
  world.run(2_000);
  expect(launch).toHaveBeenCalledTimes(launches);
  const reported = world.messages('register').at(-1)!.attempts[0]!.unacknowledged;
  expect([...reported, ...world.updates('a.1')].at(-1)).toMatchObject(update);
});
