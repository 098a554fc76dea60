import { expect, test } from 'vitest';
import type { AgentId, AttemptId, FrameworkId } from '#protocol/core/ids.ts';
import { toMesos } from '#protocol/resources/mesos-resources.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { createCipher } from '../../testing/cipher.ts';
import { type DecodedLaunch, decodeLaunch } from '../model/launch.ts';
import { RecoveredLaunches } from './recovered-launches.ts';

const frameworkId = 'f' as FrameworkId;
const agentId = 'a1' as AgentId;

/** Decodes a launch as a scan does, into a new object each time. */
function read(taskId: string, stagedAtMs: number, port: number): DecodedLaunch {
  const resources = { ...NOTHING, cpus: 1, ports: [[port, port] as const] };
  const node = {
    info: {
      task_id: { value: taskId },
      agent_id: { value: agentId },
      resources: toMesos(resources),
    },
    resources,
    updateNumber: 0,
    statuses: 0,
    chart: { value: 'running', killRequested: false },
    agentId,
    stagedAtMs,
    role: 'default',
    user: '',
    pending: [],
  };
  const attemptId = `${taskId}.${stagedAtMs}` as AttemptId;
  return decodeLaunch(attemptId, Buffer.from(JSON.stringify(node)), createCipher());
}

function reading(
  of: RecoveredLaunches,
  enter: 'loadConfirmed' | 'loadAll',
  ...all: DecodedLaunch[]
) {
  of.beginScan();
  for (const launch of all) of.addFound(launch, of.getLauncher(frameworkId));
  Array.from(of[enter](() => expect.unreachable()));
}

test('a standby loads the launches that persist, and unloads those that are gone', () => {
  const recoveredLaunches = new RecoveredLaunches();
  const [stays, goes] = [read('stays', 1, 80), read('goes', 2, 81)];
  reading(recoveredLaunches, 'loadConfirmed', stays, goes);
  expect(recoveredLaunches.isMostlyFresh).toBe(true);
  reading(recoveredLaunches, 'loadConfirmed', stays, goes);
  expect(recoveredLaunches.isMostlyFresh).toBe(false);
  expect(recoveredLaunches.ledger.get(agentId)!.allocated).toMatchObject({
    cpus: 2,
    ports: [[80, 81]],
  });
  reading(recoveredLaunches, 'loadConfirmed', stays);
  expect(recoveredLaunches.ledger.get(agentId)!.allocated).toMatchObject({
    cpus: 1,
    ports: [[80, 80]],
  });
  reading(recoveredLaunches, 'loadAll');
  expect(recoveredLaunches.ledger.get(agentId)).toBeUndefined();
  expect([recoveredLaunches.launches.size, recoveredLaunches.byAgent.size]).toEqual([0, 0]);
});

test('if a scan finds a launch and its successor, the successor gets the port and the id', () => {
  const recoveredLaunches = new RecoveredLaunches();
  const [former, successor] = [read('web', 1, 80), read('web', 2, 80)];
  reading(recoveredLaunches, 'loadConfirmed', former, successor);
  reading(recoveredLaunches, 'loadAll', successor);
  expect(recoveredLaunches.ledger.get(agentId)!.allocated).toMatchObject({
    cpus: 1,
    ports: [[80, 80]],
  });
  expect(recoveredLaunches.getLauncher(frameworkId).launches.get('web')).toBe(successor);
});

test("a changed launch keeps its age, and is older than the new leader's allocations", () => {
  const recoveredLaunches = new RecoveredLaunches();
  const [old, young] = [read('old', 1, 80), read('young', 2, 81)];
  for (const _ of [1, 2]) reading(recoveredLaunches, 'loadConfirmed', old, young);
  const changed = read('old', 1, 80);
  reading(recoveredLaunches, 'loadAll', changed, young);
  const given = recoveredLaunches.ledger.allocate(
    agentId,
    { frameworkId, role: '*', user: '' },
    NOTHING,
    1,
  );
  const [first, second] = [changed, young].map(({ allocations }) => allocations[0]!.order);
  expect(first).toBeLessThan(second!);
  expect(second).toBeLessThan(given.order);
  expect(recoveredLaunches.byAgent.get(agentId)!.get(changed.attemptId)).toBe(changed);
});

test('a framework whose only launch has changed keeps its age', () => {
  const recoveredLaunches = new RecoveredLaunches();
  const young = read('young', 2, 81);
  const readBoth = (old: DecodedLaunch, enter: 'loadConfirmed' | 'loadAll') => {
    recoveredLaunches.beginScan();
    recoveredLaunches.addFound(old, recoveredLaunches.getLauncher(frameworkId));
    recoveredLaunches.addFound(young, recoveredLaunches.getLauncher('g' as FrameworkId));
    Array.from(recoveredLaunches[enter](() => expect.unreachable()));
  };
  const [old, changed] = [read('old', 1, 80), read('old', 1, 80)];
  for (const _ of [1, 2]) readBoth(old, 'loadConfirmed');
  readBoth(changed, 'loadAll');
  expect(changed.allocations[0]!.account.order).toBeLessThan(young.allocations[0]!.account.order);
});

test('the ledger retains no reference to pools that a standby has dropped', () => {
  const recoveredLaunches = new RecoveredLaunches();
  const launch = read('web', 1, 80);
  for (const _ of [1, 2]) reading(recoveredLaunches, 'loadConfirmed', launch);
  const { pool } = launch.allocations[0]!;
  reading(recoveredLaunches, 'loadConfirmed');
  // A retained pool would fail the consistency check.
  Object.assign(pool, { attempts: 7 });
  expect(recoveredLaunches.ledger.takeUnbalanced()).toEqual([]);
});
