import { expect, test } from 'vitest';
import type { AgentId, AttemptId, FrameworkId } from '../../../protocol/core/ids.ts';
import { NOTHING } from '../../../protocol/resources/resources.ts';
import { decodeLaunch, type FoundLaunch } from '../launches/launch.ts';
import { Inheritance } from './inheritance.ts';

const frameworkId = 'f' as FrameworkId;
const agentId = 'a1' as AgentId;

/** As it is read from the tree: each time another object. */
function read(taskId: string, stagedAtMs: number, port: number): FoundLaunch {
  const node = {
    info: { task_id: { value: taskId }, resources: [] },
    resources: { ...NOTHING, cpus: 1, ports: [[port, port]] },
    chart: { value: 'running', killRequested: false },
    agentId,
    stagedAtMs,
    pending: [],
  };
  const attemptId = `${taskId}.${stagedAtMs}` as AttemptId;
  return decodeLaunch({ isBundled: false }, attemptId, Buffer.from(JSON.stringify(node)));
}

function reading(of: Inheritance, enter: 'enterConfirmed' | 'enterAll', ...all: FoundLaunch[]) {
  of.beginReading();
  for (const launch of all) of.found(launch, of.launcherOf(frameworkId));
  Array.from(of[enter]());
}

test('a waiting master enters what stays, and takes out what has gone', () => {
  const inheritance = new Inheritance();
  const [stays, goes] = [read('stays', 1, 80), read('goes', 2, 81)];
  reading(inheritance, 'enterConfirmed', stays, goes);
  expect(inheritance.isMostlyFresh).toBe(true);
  reading(inheritance, 'enterConfirmed', stays, goes);
  expect(inheritance.isMostlyFresh).toBe(false);
  expect(inheritance.ledger.get(agentId)!.held).toMatchObject({ cpus: 2, ports: [[80, 81]] });
  reading(inheritance, 'enterConfirmed', stays);
  expect(inheritance.ledger.get(agentId)!.held).toMatchObject({ cpus: 1, ports: [[80, 80]] });
  reading(inheritance, 'enterAll');
  expect(inheritance.ledger.get(agentId)).toBeUndefined();
  expect([inheritance.launches.size, inheritance.byAgent.size]).toEqual([0, 0]);
  expect([...inheritance.launches.takeChanges([])]).toEqual([]);
});

test('a reading that has met a launch and its successor leaves port and id to the successor', () => {
  const inheritance = new Inheritance();
  const [former, successor] = [read('web', 1, 80), read('web', 2, 80)];
  reading(inheritance, 'enterConfirmed', former, successor);
  reading(inheritance, 'enterAll', successor);
  expect(inheritance.ledger.get(agentId)!.held).toMatchObject({ cpus: 1, ports: [[80, 80]] });
  expect(inheritance.launcherOf(frameworkId).launches.get('web')).toBe(successor);
});

test('one that has changed is as old as before, and older than what the new leader gives', () => {
  const inheritance = new Inheritance();
  const [old, young] = [read('old', 1, 80), read('young', 2, 81)];
  for (const _ of [1, 2]) reading(inheritance, 'enterConfirmed', old, young);
  const changed = read('old', 1, 80);
  reading(inheritance, 'enterAll', changed, young);
  const given = inheritance.ledger.take(agentId, { frameworkId, role: '*', user: '' }, NOTHING, 1);
  const [first, second] = [changed, young].map(({ holdings }) => holdings[0]!.order);
  expect(first).toBeLessThan(second!);
  expect(second).toBeLessThan(given.order);
  expect(inheritance.byAgent.get(agentId)!.get(changed.attemptId)).toBe(changed);
});

test('a framework whose only launch has changed is as old as before', () => {
  const inheritance = new Inheritance();
  const young = read('young', 2, 81);
  const readBoth = (old: FoundLaunch, enter: 'enterConfirmed' | 'enterAll') => {
    inheritance.beginReading();
    inheritance.found(old, inheritance.launcherOf(frameworkId));
    inheritance.found(young, inheritance.launcherOf('g' as FrameworkId));
    Array.from(inheritance[enter]());
  };
  const [old, changed] = [read('old', 1, 80), read('old', 1, 80)];
  for (const _ of [1, 2]) readBoth(old, 'enterConfirmed');
  readBoth(changed, 'enterAll');
  expect(changed.holdings[0]!.account.order).toBeLessThan(young.holdings[0]!.account.order);
});

test('nothing is kept of the books that a waiting master has had', () => {
  const inheritance = new Inheritance();
  const launch = read('web', 1, 80);
  for (const _ of [1, 2]) reading(inheritance, 'enterConfirmed', launch);
  const { books } = launch.holdings[0]!;
  reading(inheritance, 'enterConfirmed');
  // Who still had them would find them wrong.
  Object.assign(books, { attempts: 7 });
  expect(inheritance.ledger.takeUnbalanced()).toEqual([]);
});
