/**
 * Each checker gets a hand-made history with the flaw that it must detect, and the same history
 * without it. `npm run mutants` tests the checkers on whole runs.
 */
import { describe, expect, test } from 'vitest';
import { Trace } from '../core/trace.ts';
import { Violations } from '../core/violations.ts';
import { LogOracle } from '../oracles/log-oracle.ts';
import { ProcessOracle } from '../oracles/process-oracle.ts';
import type { VirtualProcess } from '../processes/processes.ts';
import { EpochChecker } from './epoch-fencing.ts';

const violations = () => new Violations(new Trace(() => 0), () => 0);
const names = (found: Violations) => found.found.map(({ checker }) => checker);

describe('equal-trees and one-value-per-slot', () => {
  const slot = (value: string, digest: string) => ({ slot: 1, value, applied: [], digest });
  test.each([
    ['the same', slot('a', '1'), []],
    ['another tree', slot('a', '2'), ['equal-trees']],
    ['another value', slot('b', '1'), ['one-value-per-slot']],
  ])('%s at the second member', (_, second, expected) => {
    const found = violations();
    const logOracle = new LogOracle(found);
    logOracle.applied('coord1', slot('a', '1'));
    logOracle.applied('coord2', second);
    expect(names(found)).toEqual(expected);
  });
});

const total = { cpus: 4, mem: 1000, disk: 0, gpus: 0, ports: [] };
const process = (more: Partial<VirtualProcess> = {}): VirtualProcess => ({
  files: new Map(),
  hostname: 'agent1',
  sandbox: 't.1',
  identity: { pid: 1, startedAt: '1' },
  spec: { sandbox: 't.1', argv: [], env: { SIM_KEY: 'k', SIM_CPUS: '3', SIM_MEM: '10' } },
  startedMs: 1,
  ...more,
});

describe('no-second-live-attempt and no-overcommit on the hosts', () => {
  test.each([
    ['two attempts on two hosts', process({ hostname: 'agent2', sandbox: 't.2' }), []],
    ['one attempt started twice', process({ hostname: 'agent2' }), ['no-second-live-attempt']],
    ['more cpus than there are', process({ sandbox: 't.2' }), ['no-overcommit']],
  ])('%s', (_, second, expected) => {
    const found = violations();
    const logOracle = new ProcessOracle(found, total);
    logOracle.started(process());
    logOracle.started(second);
    expect(names(found)).toEqual(expected);
  });
});

test('epoch-fencing: an attempt that was launched only in an old epoch', () => {
  const found = violations();
  const checker = new EpochChecker(found, {
    cluster: 'mz',
    getRun: () => 1,
    after: (_, run) => run(),
  });
  const text = (value: object) => new TextEncoder().encode(JSON.stringify(value));
  checker.sent('agent1', 'mz.master.to.m2', text({ type: 'epochAccepted', epoch: 20 }));
  checker.delivered(
    'agent1',
    'mz.agent.to.a',
    text({ type: 'launch', epoch: 20, attemptId: 'new.1' }),
  );
  checker.started(process({ sandbox: 'new.1' }));
  expect(names(found)).toEqual([]);
  checker.delivered(
    'agent1',
    'mz.agent.to.a',
    text({ type: 'launch', epoch: 10, attemptId: 't.1' }),
  );
  expect(names(found)).toEqual(['epoch-fencing']);
  checker.started(process());
  expect(names(found)).toHaveLength(2);
});
