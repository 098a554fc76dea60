import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { detectHostResources } from '../host/host-resources.ts';
import { listAncestry, readAllowance } from './allowance.ts';

/** Each element has the files of one cgroup, from the top down. */
function readNested(...levels: Record<string, string>[]) {
  const top = mkdtempSync(join(tmpdir(), 'mesozoo-allowance-'));
  onTestFinished(() => rmSync(top, { recursive: true }));
  let directory = top;
  for (const files of levels) {
    directory = join(directory, 'child');
    mkdirSync(directory);
    for (const [name, text] of Object.entries({ 'cgroup.procs': '', ...files }))
      writeFileSync(join(directory, name), `${text}\n`);
  }
  return readAllowance(listAncestry(directory));
}

test('in cgroup v2, the lowest limit of any level counts', () => {
  const none = { 'cpu.max': 'max 100000', 'memory.max': 'max', 'pids.max': 'max' };
  expect(readNested(none)).toEqual({ cpus: Infinity, memBytes: Infinity, processes: Infinity });
  const top = { 'cpu.max': '75000 50000', 'memory.max': '4096', 'pids.max': '9' };
  expect(readNested(top, { 'memory.high': '2048' }, none)).toEqual({
    cpus: 1.5,
    memBytes: 2048,
    processes: 9,
  });
  expect(readNested({ 'cpuset.cpus.effective': '0-3,8' }, none).cpus).toBe(5);
});

test('in cgroup v1, a memory limit counts even if its cgroup is not visible', () => {
  const quota = (value: string) => ({ 'cpu.cfs_quota_us': value, 'cpu.cfs_period_us': '100000' });
  const stat = { 'memory.stat': 'rss 1\nhierarchical_memory_limit 8192' };
  expect(readNested(quota('50000'), { ...quota('-1'), ...stat })).toMatchObject({
    cpus: 0.5,
    memBytes: 8192,
  });
});

test('the agents of a host share the allowance, unless their resources are given', () => {
  const allowance = { cpus: 0.58, memBytes: 400 * 1024 * 1024 };
  expect(detectHostResources('.', {}, 2, allowance)).toMatchObject({ cpus: 0.29, mem: 100 });
  const given = { cpus: 4, mem: 999 };
  expect(detectHostResources('.', given, 2, allowance)).toMatchObject(given);
});
