/** The options and values of sbatch that are honoured, refused or accepted with a warning. */
import { describe, expect, test } from 'vitest';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import { selectExported } from '../tasks/options/submit-environment.ts';
import { computeAllocation } from './allocation.ts';
import type { SlurmContext } from './command.ts';
import { sbatch } from './commands/sbatch.ts';
import { featureExpression } from './features.ts';
import { readOptions } from './getopt.ts';
import { parseDirectives, readOptionVariables, warnAboutIgnored } from './job-options.ts';
import { formatSubmitLine } from './request/submission.ts';
import { arrayIndices, createTimeReader, formatSlurmTime } from './values.ts';

const read = (line: string) => readOptions(line.split(' '), sbatch).options;

/** The long options in sbatch(1) of Slurm 22.05.8. */
const SLURM_OPTIONS =
  `account acctg-freq array batch bb bbf begin chdir cluster-constraint clusters comment constraint
  container contiguous core-spec cores-per-socket cpu-freq cpus-per-gpu cpus-per-task deadline delay-boot dependency
  distribution error exclude exclusive export export-file extra-node-info get-user-env gid gpu-bind gpu-freq gpus
  gpus-per-node gpus-per-socket gpus-per-task gres gres-flags help hint hold ignore-pbs input job-name
  kill-on-invalid-dep licenses mail-type mail-user mcs-label mem mem-bind mem-per-cpu mem-per-gpu mincpus network nice
  no-kill no-requeue nodefile nodelist nodes ntasks ntasks-per-core ntasks-per-gpu ntasks-per-node ntasks-per-socket
  open-mode output overcommit oversubscribe parsable partition power prefer priority profile propagate qos quiet reboot
  requeue reservation signal sockets-per-node spread-job switches test-only thread-spec threads-per-core time time-min
  tmp uid usage use-min-nodes verbose version wait wait-all-nodes wckey wrap`.split(/\s+/);

test('every option of Slurm is accepted under its own name, or refused with a reason', () => {
  for (const name of SLURM_OPTIONS) {
    let outcome: string;
    try {
      outcome = `'--${read(`--${name} 1`).all[0]!.name}'`;
    } catch (error) {
      outcome = /('\S+') is not supported: \w/.exec((error as Error).message)?.[1] ?? 'unknown';
    }
    expect(outcome).toBe(`'--${name}'`);
  }
});

test.each([
  ['--cpu-per-task=2', "unrecognized option '--cpu-per-task=2'"],
  ['--arrray=1-3', 'unrecognized'],
  ['-Z', 'unrecognized'],
  ['--reservation=course', 'no advance reservations'],
  ['-n1\n#SBATCH hetjob\n#SBATCH -n2', 'heterogeneous jobs'],
])('#SBATCH %s is refused', (line, message) => {
  expect(() => parseDirectives(`#!/bin/sh\n#SBATCH ${line}\n`, sbatch)).toThrow(message);
});

test('an option without effect gets a warning, and its value is checked', () => {
  const lines: string[] = [];
  const call = { report: (line: string) => void lines.push(line) } as SlurmContext;
  warnAboutIgnored(call, read('--mail-type=END,fail -c2'));
  expect(lines).toEqual([expect.stringMatching(/^warning: .*: --mail-type$/)]);
  expect(() => warnAboutIgnored(call, read('--mail-type=ENDE'))).toThrow('Invalid --mail-type');
});

test('variables are options', () => {
  const env = { SBATCH_NO_REQUEUE: '1', SBATCH_WAIT: '0', SBATCH_GPUS_PER_NODE: '2' };
  expect(readOptionVariables(env, sbatch)).toMatchObject([
    { name: 'gpus-per-node', value: '2' },
    { name: 'no-requeue' },
  ]);
  expect(() => readOptionVariables({ SBATCH_RESERVATION: 'a' }, sbatch)).toThrow('not supported');
});

test.each([
  ['--wrap secret -t 5', '--wrap ... -t 5'],
  ['--wr=a=secret\nsecret', '--wr=...'],
  ['--export=ALL,L="x,secret" job.sh', '--export=... job.sh'],
  ['--export A=secret --export-file=f -- job.sh', '--export ... --export-file=f -- job.sh'],
])('the command line %j is stored as %j', (line, stored) => {
  expect(formatSubmitLine(line.split(' '))).toBe(stored);
});

test('values that Slurm takes', () => {
  expect(
    ['1,3,', '1-3,2-5%2', '1-5:2,2-4:2', '1,,3', '3-1'].map(
      (text) => arrayIndices.read(text)?.indices,
    ),
  ).toEqual(['1,3', '1-5', '1-5', undefined, undefined]);
  const toTime = (text: string) => formatSlurmTime(createTimeReader('future').read(text));
  expect(
    ['12/31/37', '123137', '12.31.37-4:30pm', '2037-12-31Tteatime', '13/01/37'].map(toTime),
  ).toEqual([
    ...['2037-12-31T00:00:00', '2037-12-31T00:00:00', '2037-12-31T16:30:00'],
    ...['2037-12-31T16:00:00', 'Unknown'],
  ]);
  expect(selectExported({ A: '1' }, 'ALL,L="x,y",M=z')).toEqual({ A: '1', L: '"x,y"', M: 'z' });
});

test.each([
  ['a|b', 'a|b'],
  ['a|b&c', 'a|b c'],
  ['a&b|c', 'a|c b|c'],
  ['a,(b|c)', 'a b|c'],
  ['[a*2&b*1]', 'a b'],
  ...['a|', '(a', 'a)', '&a', 'a b'].map((text) => [text, undefined]),
])('the features %s are %s', (text, clauses) => {
  expect(
    featureExpression
      .read(text!)
      ?.clauses.map((some) => some.join('|'))
      .join(' '),
  ).toBe(clauses);
});

test.each(['[(a&b)|c]', '[a|b]&[c|d]'])('-C %s is refused: its nodes might differ', (text) => {
  expect(featureExpression.read(text)).toBeUndefined();
});

describe('on nodes with features', () => {
  const features: AgentEntry['attributes'][] = [{ a: '', gpu: 'a100' }, { b: '' }, { b: '' }];
  const agents = features.map(
    (attributes, at): AgentEntry => ({
      agentId: `n${at}`,
      hostname: `n${at}`,
      state: 'active',
      attributes,
      attempts: 0,
      total: { cpus: 4, mem: 8000, disk: 100, gpus: 2, ports: [] },
    }),
  );
  const allocate = (line: string) => computeAllocation(read(line), agents, () => undefined);
  const either = { attribute: 'a', exists: true, or: [{ attribute: 'b' }] };

  test.each([
    ['-C a|b -N3', { constraints: [either] }],
    ['-C [a|b] -N2', { constraints: [either, { attribute: 'b', exists: true }] }],
    ['--gres=gpu:a100:1', { constraints: [{ attribute: 'gpu', equals: 'a100' }] }],
    ['-G4', { nodes: 2, tasks: 2, resources: { gpus: 2 } }],
    ['-G6 -N1-3', { nodes: 3 }],
    ['--ntasks-per-node=4 --tasks-per-node=2', { tasks: 2 }],
    ['-N2 -w n0', { nodes: 2 }],
    ['-G2 --ntasks-per-gpu=2', { tasks: 4, resources: { cpus: 4, gpus: 2 } }],
    ['-n4 --ntasks-per-gpu=2', { tasks: 4, resources: { gpus: 2 } }],
  ])('%s is honoured', (line, allocation) => {
    expect(allocate(line)).toMatchObject(allocation);
  });

  test('a type of GPU is refused if no agent knows its models', () => {
    expect(() => computeAllocation(read('-G a100:1'), agents.slice(1), () => undefined)).toThrow(
      'no node has gpu=a100',
    );
  });

  test('--gpus warns if it is rounded up', () => {
    const warnings: string[] = [];
    for (const line of ['-G3', '-G4'])
      computeAllocation(read(line), agents, (text) => warnings.push(text));
    expect(warnings).toEqual([expect.stringContaining('--gpus=3 allocates 4 GPUs')]);
  });

  test.each([
    ['-C nosuch', 'Invalid feature specification'],
    ['-C a|nosuch', 'Invalid feature specification'],
    ['-G h100:1', 'no node has gpu=h100'],
    ['--gres=gpu:3090:1', 'no node has gpu=3090'],
    ['--gres=gpu:-1', 'Invalid --gres'],
    ['--gres=gpu:1.5', 'Invalid --gres'],
    ['--gres=fpga:xilinx:1', 'only GPUs have a type'],
    ['--gres=gpu:2,gpu:1', 'each name once'],
    ['-G4 -N1', 'not available'],
    ['-G4 -n1', 'not available'],
    ['-G7', 'not available'],
    ['--gres=gpu:a100:1,gpu:t4:1', 'only one type'],
    ['-C a&b', 'not available'],
    ['-C [a|b] -N3', 'not available'],
  ])('%s is refused', (line, message) => {
    expect(() => allocate(line)).toThrow(message);
  });
});
