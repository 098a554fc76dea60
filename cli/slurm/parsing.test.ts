/** Parsing and computations that need no cluster. The rest is tested in tests/cluster/slurm/. */
import { describe, expect, test } from 'vitest';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import { computeAllocation } from './allocation.ts';
import { sbatch } from './commands/sbatch.ts';
import { createAccountingTable, type Field, formatRows, parseFormat } from './formats.ts';
import { type Option, Options, readOptions } from './getopt.ts';
import { parseDirectives } from './job-options.ts';
import { parseJobIds } from './jobs.ts';
import {
  arrayIndices,
  formatCounts,
  formatShortDuration,
  hostList,
  limitSeconds,
  mebibytes,
  signalName,
} from './values.ts';

const read = (line: string) => readOptions(line.split(' '), sbatch);
const formatOptions = (options: readonly Option[]) =>
  options.map(({ name, value }) => `${name}=${value}`).join(' ');

describe('options', () => {
  test.each([
    ['-HWn4 -t 5', 'hold= wait= ntasks=4 time=5', []],
    ['--job=a=b --mem 1G', 'job-name=a=b mem=1G', []],
    ['--exclusive job.sh -n 2', 'exclusive=', ['job.sh', '-n', '2']],
    ['--nice=-5 -- -x', 'nice=-5', ['-x']],
  ])('%s', (line, options, operands) => {
    expect([formatOptions(read(line).options.all), read(line).operands]).toEqual([
      options,
      operands,
    ]);
  });

  test.each([
    ['--nope', 'unrecognized'],
    ['--me=1', 'ambiguous'],
    ['-t', 'requires an argument'],
    ['--hold=1', 'takes no value'],
  ])('%s is rejected', (line, message) => {
    expect(() => read(line)).toThrow(message);
  });

  test('are read from a script up to its first command', () => {
    const script = `#!/bin/sh\n\n#SBATCH -J "a # b" # it's\n##SBATCH -H\n#SBATCH --mem 3 -n2\ntrue\n#SBATCH -c2`;
    expect(formatOptions(parseDirectives(script, sbatch))).toBe('job-name=a # b mem=3 ntasks=2');
    expect(() => parseDirectives('#SBATCH -J a b', sbatch)).toThrow('Invalid directive');
    expect(() => parseDirectives('#SBATCH -J "a', sbatch)).toThrow('Unmatched');
  });
});

test('values', () => {
  expect(
    ['5', '5:30', '1:00:01', '1-2', '0-0:3', 'UNLIMITED', '5m'].map(limitSeconds.read),
  ).toEqual([300, 330, 3601, 93_600, 180, 0, undefined]);
  expect(['500', '1GB', '1.5g', '1k', 'much'].map(mebibytes.read)).toEqual([
    500,
    1024,
    1536,
    1,
    undefined,
  ]);
  expect(['usr2', 'SIGTERM', '9', '0'].map(signalName.read)).toEqual([
    'SIGUSR2',
    'SIGTERM',
    'SIGKILL',
    undefined,
  ]);
  expect(['0-4%5', '1-999999999'].map(arrayIndices.read)).toEqual([
    { indices: '0-4', atOnce: 5 },
    undefined,
  ]);
  expect(hostList.read('a,n[09-10,3]x[1-2]')?.join()).toBe('a,n09x1,n09x2,n10x1,n10x2,n3x1,n3x2');
  expect(['n[1', 'n[1-9999][1-9999]'].map(hostList.read)).toEqual([undefined, undefined]);
  expect([5, 600, 3723, 90_000].map(formatShortDuration)).toEqual([
    '0:05',
    '10:00',
    '1:02:03',
    '1-01:00:00',
  ]);
  expect(formatCounts([11, 11, 1])).toBe('11(x2),1');
  expect(parseJobIds(['1,2_3', '4_[1,5-6%2]']).map(({ elements }) => elements)).toEqual([
    undefined,
    '3',
    '1,5-6',
  ]);
});

describe('on three nodes of four cpus', () => {
  const agents = ['n1', 'n2', 'n3'].map(
    (hostname): AgentEntry => ({
      agentId: `agent-${hostname}`,
      hostname,
      state: 'active',
      attributes: {},
      attempts: 0,
      total: { cpus: 4, mem: 8000, disk: 100, gpus: 2, ports: [] },
    }),
  );
  const allocate = (line: string) => computeAllocation(read(line).options, agents, () => undefined);

  test.each([
    ['-n4', 1, { cpus: 4 }],
    ['-n3 -c2 --mem-per-cpu=1G', 2, { cpus: 4, mem: 4096 }],
    ['-n3 --ntasks-per-node=1', 3, { cpus: 1 }],
    ['-N2 -w n3', 2, { cpus: 1 }],
    ['-N3 -n2', 2, { cpus: 1 }],
    ['-w n[1-2] --gres=gpu:2', 2, { gpus: 2 }],
    ['--exclusive --mem=0', 1, { cpus: 4, mem: 8000 }],
  ])('%s takes %i', (line, nodes, resources) => {
    expect(allocate(line)).toMatchObject({ nodes, resources });
  });

  test.each(['-N4', '-n13', '-N1 -n5', '-N3 -x n1', '--gres=fpga'])('%s can never run', (line) => {
    expect(() => allocate(line)).toThrow('not available');
  });
});

test('tables are padded and cut as Slurm does it', () => {
  const none = new Options([]);
  const name = (row: string) => row;
  const fields: Field<string>[] = [['j', 'Name', 'NAME', name]];
  expect(formatRows(parseFormat(fields, none, '%.5j|%3j|%j'), ['a', 'abcdef'], none)).toEqual([
    ' NAME|NAM|NAME',
    '    a|a  |a',
    'abcde|abc|abcdef',
  ]);
  expect(createAccountingTable({ Name: [5, name] }, ['na', 'NAME%-7'], none)(['abcdef'])).toEqual([
    ' Name Name    ',
    '----- ------- ',
    'abcd+ abcdef  ',
  ]);
});
