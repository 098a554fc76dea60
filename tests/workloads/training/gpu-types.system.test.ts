/** Types, numbers and placement of detected GPUs, through the commands. */
import { expect, test } from 'vitest';
import { createTrainingHosts } from './hosts.ts';

const POLL = { timeout: 90_000, interval: 1_000 };
const OPTIONS = { timeout: 300_000 };

const lab = createTrainingHosts({
  prepare({ name }) {
    if (name === 'gpu2')
      lab
        .getNvidiaSmi(name)
        .set({ gpus: [{ model: 'NVIDIA A10' }, {}, { mig: ['1g.10gb', '1g.10gb'] }] });
  },
});
const listLines = async (command: string) => (await lab.run(command)).trim().split('\n').sort();

test('a type selects devices, and a job waits while those are busy', OPTIONS, async () => {
  const smi = lab.getNvidiaSmi('gpu2');
  await expect
    .poll(() => listLines('sinfo -hN -o "%N %G"'), POLL)
    .toEqual([
      'gpu1 gpu:nvidia_a100-sxm4-80gb:4',
      'gpu2 gpu:nvidia_a10:1,gpu:nvidia_a100-sxm4-80gb:1,gpu:1g.10gb:2',
      'head (null)',
    ]);
  await expect(lab.run('sbatch --gres=gpu:a10:2 --wrap true')).rejects.toThrow('not available');
  const [holder] = await listLines('sbatch --parsable --gres=gpu:A10:1 --wrap "sleep 600"');
  const [waiting] = await listLines('mesozoo submit -d --gpus a10:1 -- true');
  expect(await listLines('srun --gpus=1g.10gb:1 printenv CUDA_VISIBLE_DEVICES')).toEqual([
    smi.getUuid(2, 0),
  ]);
  expect(await lab.run(`mesozoo explain ${waiting}`)).toContain(
    'nvidia_a10: 1 wanted, 0 available',
  );
  await lab.run(`scancel ${holder} && mesozoo wait ${waiting}`);
});

test('--gpus spans hosts', OPTIONS, async () => {
  const command = `srun --gpus=8 sh -c 'echo $SLURMD_NODENAME $SLURM_GPUS_ON_NODE'`;
  expect(await listLines(command)).toEqual(['gpu1 4', 'gpu2 4']);
});

test("a step's tasks get numbers and UUIDs", OPTIONS, async () => {
  const show = 'echo $CUDA_VISIBLE_DEVICES $SLURM_JOB_GPUS $NVIDIA_VISIBLE_DEVICES';
  expect(await listLines(`srun -n2 --gpus-per-task=a100:1 sh -c '${show}'`)).toEqual(
    [0, 1].map((index) => `${index} 0,1 ${lab.getNvidiaSmi('gpu1').getUuid(index)}`),
  );
});
