/** Which tasks, nodes and GPUs a step gets. The expected values are those of Slurm 22.05.8. */
import { describe, expect, test } from 'vitest';
import { salloc } from '../commands/salloc.ts';
import { srun } from '../commands/srun.ts';
import { Options, readOptions } from '../getopt.ts';
import { readAllocationVariables, readStepVariables } from '../interactive/input-variables.ts';
import type { CurrentJob, Environment } from './current-job.ts';
import { computeLayout } from './layout.ts';
import { MultiProgram } from './multi-prog.ts';
import { planCommands, validateStepOptions } from './step-options.ts';

const read = (line: string) => readOptions(line.match(/\S+/g) ?? [], srun).options;
const variables = { SLURM_NTASKS: '8', SLURM_NPROCS: '8', SLURM_NNODES: '2', SLURM_GPUS: '4' };
const job = {
  ...{ number: 7, hostnames: ['n1', 'n2'], tasks: 8, cpusPerTask: 1, cpusPerNode: 4 },
  hosts: ['host', 'host'],
  ...{ gpusPerNode: 2, memMiBPerNode: 100, features: [['ssd'], ['a', 'b'], ['gpu=t4']] },
} as never as CurrentJob;

function lay(line: string, env: Environment = {}) {
  const inherited = readStepVariables({ ...variables, ...env }, variables, srun);
  const options = new Options([...inherited, ...read(line).all]);
  validateStepOptions(options);
  const layout = computeLayout(job, options);
  planCommands(options, ['true'], '/').expand(layout.tasks);
  return layout;
}

test.each([
  ['-n2', '01 01'],
  ['-n2 --gpus-per-task=1', '0 1'],
  ['-n1 --gpus-per-task=2', '01'],
  ['-n1 --gres=none', ''],
  ['-n1 -G1', '0'],
  ['-n4 --gpu-bind=single:2', '0 0 1 1'],
  ['-n4 --gpu-bind=verbose,single:1', '0 1 0 1'],
  ['-n3 --gpu-bind=map_gpu:1,0', '1 0 1'],
  ['-n3 --gpu-bind=map_gpu:1*2,0', '1 1 0'],
  ['-n2 --gpu-bind=mask_gpu:0x2,0x3', '1 01'],
  ['-n2 --gpu-bind=per_task:1', '0 1'],
  ['-n4 --ntasks-per-gpu=2', '0 0 1 1'],
])('on one node, the tasks of %s have the GPUs "%s"', (line, gpus) => {
  const [share] = lay(`-N1 ${line}`).shares;
  expect(share!.gpusByTask.map((each) => each.join('')).join(' ')).toBe(gpus);
});

test.each([
  ['', {}, '0123 4567'],
  ['-n5 -m cyclic', {}, '024 13'],
  ['-m plane=2', {}, '0145 2367'],
  ['', { SLURM_NTASKS: '2' }, '0 1'],
  ['', { SLURM_NTASKS: undefined, SLURM_NPROCS: '3' }, '01 2'],
  ['-n4', { SLURM_NTASKS: '2', SLURM_DISTRIBUTION: 'cyclic:block' }, '02 13'],
  ['-n2', { SLURM_NNODES: '1' }, '01'],
  ['--ntasks-per-node=1', {}, '0 1'],
])('%s with %o puts the ranks %s on its nodes', (line, env, ranks) => {
  expect(
    lay(line, env)
      .shares.map((share) => share.ranks.join(''))
      .join(' '),
  ).toBe(ranks);
});

test('only a step that requests GPUs keeps them from other steps', () => {
  expect(['-n1', '-n1 -G1'].map((line) => lay(line).ownsGpus)).toEqual([false, true]);
  expect(lay('-n1', { SLURM_GPUS_PER_TASK: '1' }).ownsGpus).toBe(true);
});

test.each([
  ['--gres=gpu:3', 'Invalid generic resource'],
  ['--gpus-per-task=1', 'Invalid generic resource'],
  ['--mem=1G', 'Memory required by task is not available'],
  ['-c2', 'More processors requested'],
  ['-N3', 'Requested node configuration'],
  ['-w n3', 'n3 is not in the job'],
  ['--gpu-bind=map_gpu:2', 'names a gpu that the step lacks'],
  ['--gpu-bind=singel:1', 'Invalid --gpu-bind'],
  ['--cpu-bind=corse', 'Invalid --cpu-bind'],
  ['-m arbitrary', 'Invalid --distribution'],
  ['--propagate=foo', 'Bad rlimit name: foo'],
  ['--mpi=foo', 'Invalid --mpi'],
  ['--mpi=pmix_4', 'Invalid --mpi'],
  ['-C a', 'the step requires a, and its job does not'],
  ['--gres=gpu:a100:1', 'the step requires gpu=a100'],
  ['--gres=fpga:1', 'cannot divide a custom resource'],
  ['--x11', 'not supported'],
  ['--lable', 'unrecognized'],
])('%s is refused', (line, message) => {
  expect(() => lay(line)).toThrow(message);
});

test.each(['-C ssd', '-C ssd&(a|b|c)', '--gres=gpu:t4:1', '--gres=fpga:0'])(
  '%s follows from the job',
  (line) => {
    expect(lay(line).tasks).toBe(8);
  },
);

test("salloc has its own variables, and none of srun's streams", () => {
  const env = { SALLOC_TIMELIMIT: '5', SALLOC_EXCLUSIVE: '1', SLURM_PARTITION: 'a' };
  expect(readAllocationVariables(env, salloc)).toMatchObject([
    { name: 'time', value: '5' },
    { name: 'exclusive' },
  ]);
  for (const word of ['-oout', '--export=NONE', '--test-only'])
    expect(() => readOptions([word], salloc)).toThrow('unrecognized');
});

describe('--multi-prog', () => {
  test('gives each rank its line', () => {
    const text = `# c\n0 echo a %t %o\n1,3 echo "b  c" %t %o 'x %t' a\\ b\n* echo z \\\n%t:%o\n`;
    expect(new MultiProgram('f', text).expand(4, ['extra']).map((argv) => argv.join('|'))).toEqual([
      'echo|a|0|0|extra',
      'echo|"b|c"|1|0|x %t|a b|extra',
      'echo|z|2:2|extra',
      'echo|"b|c"|3|1|x %t|a b|extra',
    ]);
  });

  test.each([
    ['0 a', 'no record for task id 1'],
    ['0-2 a', 'Invalid task id, 2 >= ntasks'],
    ['0-1 a\n1 b', 'Line 2 of configuration file f invalid: Duplicate record for task 1'],
    ['1-0 a', 'expected ranks'],
    ['0-1', 'expected ranks and a program'],
  ])('refuses %j for two tasks', (text, message) => {
    expect(() => new MultiProgram('f', text).expand(2, [])).toThrow(message);
  });
});
