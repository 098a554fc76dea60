/**
 * Tests the checkers of frameworks' launches and status updates. Each gets a history with the flaw
 * that it must detect, and the same history without it.
 */
import { describe, expect, test } from 'vitest';
import { encodeEntry } from '#actors/coord/znodes/codec/entry-codec.ts';
import { encodeOperation } from '#actors/coord/znodes/testing/codecs.ts';
import type { LaunchNode } from '#actors/master/model/launch.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { NOTHING, type Resources, type StandardResources } from '#protocol/resources/resources.ts';
import type { Operation, ZnodeOperation } from '#protocol/znodes/operations.ts';
import { Trace } from '../core/trace.ts';
import { Violations } from '../core/violations.ts';
import { LaunchOracle } from '../oracles/launch-oracle.ts';
import type { AppliedSlot } from '../oracles/log-oracle.ts';
import type { VirtualProcess } from '../processes/processes.ts';
import { FrameworkRecords } from '../records/framework-records.ts';
import { checkDismissals, checkFrameworkTasks } from './framework-tasks.ts';

const total: Resources = { ...NOTHING, cpus: 4, mem: 1000, ports: [[31_000, 31_001]] };
const phases = {
  TASK_RUNNING: 'running',
  TASK_FINISHED: 'finished',
  TASK_KILLED: 'killed',
  TASK_LOST: 'lost',
} as const;
type State = keyof typeof phases;

const status = (state: State, more: Partial<TaskStatus> = {}): TaskStatus => ({
  task_id: { value: 't' },
  state,
  source: 'SOURCE_EXECUTOR',
  timestamp: 1,
  uuid: `uuid of ${state}`,
  ...more,
});
const running = status('TASK_RUNNING');
const finished = status('TASK_FINISHED', { exit_code: 0 });
const unknown: TaskStatus = {
  task_id: { value: 't' },
  state: 'TASK_LOST',
  source: 'SOURCE_MASTER',
  reason: 'REASON_TASK_UNKNOWN',
  timestamp: 1,
};

/** Feeds the launch oracle with the znode writes of framework `f`. */
class History {
  readonly violations = new Violations(new Trace(() => 0), () => 0);
  nowMs = 0;
  readonly tree = new LaunchOracle(this.violations, total, () => this.nowMs);
  readonly records = new FrameworkRecords('f', () => this.nowMs);
  private slots = 0;

  found(): readonly string[] {
    return this.violations.found.map(({ checker }) => checker);
  }

  write(kind: 'create' | 'set', attempt: string, state: State, node: Partial<LaunchNode> = {}) {
    const whole = {
      info: { task_id: { value: 't' } },
      agentId: 'a1',
      resources: { ...NOTHING, cpus: 1 },
      chart: { value: phases[state], killRequested: false },
      pending: [],
      ...node,
    };
    const data = new TextEncoder().encode(JSON.stringify(whole));
    const path = `/mesozoo/frameworks/f/tasks/${attempt}`;
    this.apply(
      kind === 'set'
        ? { kind, path, data, version: -1 }
        : { kind, path, data, acl: [], ephemeral: false, sequential: false },
    );
  }

  remove(attempt: string) {
    this.apply({ kind: 'delete', path: `/mesozoo/frameworks/f/tasks/${attempt}`, version: -1 });
  }

  private apply(operation: ZnodeOperation) {
    const body = { kind: 'multi', operations: [operation] } as const;
    const whole = {
      session: '0000000000000001',
      incarnation: 1,
      number: 1,
      tag: 0,
      identities: [],
      body,
    };
    const value = encodeEntry(1, [encodeOperation(whole as unknown as Operation)]);
    const applied = [{ repeat: false, result: { kind: 'multi', results: [] } }];
    this.slots += 1;
    this.tree.slot({ slot: this.slots, value, applied, digest: '' } as unknown as AppliedSlot);
  }
}

describe('launches', () => {
  const held = (resources: Partial<StandardResources>) => ({
    resources: { ...NOTHING, ...resources },
  });
  test.each([
    ['that fit', { cpus: 3 }, { cpus: 1 }, []],
    ['that overcommit the agent', { cpus: 3 }, { cpus: 2 }, ['no-overcommit']],
    [
      'that have the same port',
      { cpus: 1, ports: [[31_000, 31_000] as const] },
      { cpus: 1, ports: [[31_000, 31_001] as const] },
      ['no-overcommit'],
    ],
  ])('%s', (_, first, second, expected) => {
    const history = new History();
    history.write('create', 'x.1', 'TASK_RUNNING', held(first));
    history.write('create', 'y.1', 'TASK_RUNNING', held(second));
    expect(history.found()).toEqual(expected);
  });

  test('free their resources when they end or are deleted', () => {
    const history = new History();
    for (const attempt of ['x.1', 'y.1', 'z.1']) {
      history.write('create', attempt, 'TASK_RUNNING', held({ cpus: 4 }));
      if (attempt === 'y.1') history.remove(attempt);
      else history.write('set', attempt, 'TASK_FINISHED', held({ cpus: 4 }));
    }
    expect(history.found()).toEqual([]);
  });

  test('must not change their terminal state', () => {
    const history = new History();
    history.write('create', 'x.1', 'TASK_FINISHED');
    history.write('set', 'x.1', 'TASK_FINISHED');
    expect(history.found()).toEqual([]);
    history.write('set', 'x.1', 'TASK_KILLED');
    expect(history.found()).toEqual(['launch-retained']);
  });

  test('must not be created again under the same attempt id', () => {
    const history = new History();
    history.write('create', 'x.1', 'TASK_FINISHED');
    history.remove('x.1');
    history.write('create', 'x.1', 'TASK_RUNNING');
    expect(history.found()).toEqual(['launch-retained']);
  });
});

describe('the statuses that a framework received', () => {
  const process = (more: Partial<VirtualProcess> = {}): VirtualProcess => ({
    files: new Map(),
    hostname: 'agent1',
    sandbox: 'x.1',
    identity: { pid: 1, startedAt: '1' },
    spec: { sandbox: 'x.1', argv: [], env: { SIM_KEY: 't', SIM_CPUS: '1', SIM_MEM: '10' } },
    startedMs: 1,
    end: { kind: 'exited', exitCode: 0 },
    endedMs: 5,
    ...more,
  });
  interface Told {
    readonly decided?: readonly TaskStatus[];
    readonly told?: readonly TaskStatus[];
    readonly runs?: readonly VirtualProcess[];
    readonly launches?: number;
    /** Undefined if the terminal status is never acknowledged. */
    readonly acknowledgedAtMs?: number | undefined;
    readonly deletedAtMs?: number;
    readonly tornDownAtMs?: number;
  }
  function history({
    decided = [running, finished],
    told = decided,
    runs = [process()],
    launches = 1,
    ...times
  }: Told): readonly string[] {
    const made = new History();
    made.records.add({ taskId: 't', exitCode: 0, isTimed: false });
    for (let number = 1; number <= launches; number++)
      made.write('create', `x.${number}`, 'TASK_RUNNING', { pending: decided });
    if (launches > 0)
      made.write('set', 'x.1', decided.at(-1)!.state as State, { pending: decided });
    made.nowMs = 10;
    for (const each of told) made.records.recordStatus(each);
    const { acknowledgedAtMs } = 'acknowledgedAtMs' in times ? times : { acknowledgedAtMs: 20 };
    if (acknowledgedAtMs !== undefined) {
      made.nowMs = acknowledgedAtMs;
      made.records.recordAcknowledgementSent(decided.at(-1)!);
    }
    if (times.tornDownAtMs !== undefined) {
      made.nowMs = times.tornDownAtMs;
      made.records.recordTeardown();
    }
    made.nowMs = times.deletedAtMs ?? 30;
    if (launches > 0) made.remove('x.1');
    const processes = { byKey: new Map([['t', [...runs]]]) };
    checkFrameworkTasks(made.records, made.tree, processes, made.violations);
    return made.found();
  }

  test.each<[string, Told, readonly string[]]>([
    ['complete and correct', {}, []],
    ['with duplicates', { told: [running, running, finished, finished] }, []],
    ['one that was skipped', { told: [finished] }, ['statuses-in-order']],
    ['the wrong order', { told: [finished, running] }, ['statuses-in-order']],
    [
      'one that was never committed',
      { told: [running, status('TASK_RUNNING', { uuid: 'another' }), finished] },
      ['statuses-in-order'],
    ],
    [
      'another content under the same uuid',
      { told: [{ ...running, timestamp: 2 }, finished] },
      ['statuses-in-order'],
    ],
    ['no end', { told: [running] }, ['statuses-in-order', 'one-final-state']],
    [
      'a different terminal state in a reconciliation reply',
      {
        told: [
          running,
          finished,
          { ...unknown, state: 'TASK_FAILED', reason: 'REASON_RECONCILIATION' },
        ],
      },
      ['one-final-state'],
    ],
    [
      'unknown, although the launch existed',
      { told: [running, finished, unknown] },
      ['one-final-state'],
    ],
    [
      'unknown, after the launch was deleted too early',
      { told: [running, finished, unknown], deletedAtMs: 10 },
      ['launch-retained'],
    ],
    ['unknown, and never launched', { told: [unknown], launches: 0, runs: [] }, []],
    ['unknown, although a process ran', { told: [unknown], launches: 0 }, ['one-final-state']],
    [
      'a launch deleted without an acknowledgement',
      { acknowledgedAtMs: undefined },
      ['launch-retained'],
    ],
    [
      'a launch deleted just before the acknowledgement',
      { acknowledgedAtMs: 31 },
      ['launch-retained'],
    ],
    [
      'no further statuses after a teardown',
      { told: [running], acknowledgedAtMs: undefined, tornDownAtMs: 25 },
      [],
    ],
    ['a finish that did not happen', { runs: [] }, ['one-final-state']],
    [
      'killed without a request',
      { decided: [running, status('TASK_KILLED')] },
      ['one-final-state'],
    ],
    ['a task launched twice', { launches: 2 }, ['launch-retained']],
    [
      'a process started twice',
      { runs: [process(), process({ sandbox: 'x.2' })] },
      ['no-second-live-attempt'],
    ],
    [
      'a terminal state while the process runs',
      {
        decided: [running, { ...finished, state: 'TASK_LOST' }],
        runs: [process({ end: undefined } as never)],
      },
      ['no-second-live-attempt'],
    ],
  ])('%s', (_, told, expected) => {
    expect(history(told)).toEqual(expected);
  });
});

test.each([
  ['a later instance', ['own', 'other'], 'dismissed', []],
  ['an earlier instance', ['other', 'own'], 'dismissed', ['no-spurious-failover']],
  ['its own instance', ['own', 'own'], 'dismissed', ['no-spurious-failover']],
  ['a rejection', ['own', 'other'], 'rejected', ['no-spurious-failover']],
] as const)('a subscription ended by %s', (_, subscribes, state, expected) => {
  const history = new History();
  history.records.instances.set('framework1a', 'own');
  history.records.subscribes.push(...subscribes);
  history.records.recordDismissal('framework1a', state, 'Framework failed over');
  checkDismissals(history.records, history.violations);
  expect(history.found()).toEqual(expected);
});
