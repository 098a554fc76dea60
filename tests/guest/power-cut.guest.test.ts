/** What a completed job has written survives a power cut of its host. */
import { expect, test } from 'vitest';
import { useGuest } from './harness/guest.ts';

const guest = useGuest();
const UP = 'mesozoo up --detach --data /var/lib/mesozoo --coords 1 --masters 1 --no-example';
const SLURM = 'PATH=/opt/mesozoo/cli/slurm/bin:$PATH';

test('the files of a long job are complete after a power cut right at its end', async () => {
  await guest.run('root', `${UP}; sync`);
  // The job writes at its end, because the kernel flushes what is 30 s old by itself.
  const job = await guest.run(
    'anna',
    `${SLURM}; timeout 200 sbatch --parsable -W -o out --wrap 'sleep 62; seq 100000 >result; echo done'`,
  );
  await guest.cutPower();
  await guest.powerOn();

  expect(await guest.run('anna', 'cat out; seq 100000 | cmp - result')).toBe('done');
  await guest.run('root', UP);
  const state = await guest.waitUntil('anna', `${SLURM}; sacct -nXPj ${job} -o state | grep .`);
  expect(state).toBe('COMPLETED');
});
