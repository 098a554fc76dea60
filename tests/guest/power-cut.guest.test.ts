/** What a completed job has written survives a power cut of its host. */
import { expect, test } from 'vitest';
import { useGuest } from './harness/guest.ts';

const guest = useGuest();
const SLURM = 'PATH=/opt/mesozoo/cli/slurm/bin:$PATH';

test('the files of a long job are complete after a power cut right at its end', async () => {
  await guest.run('root', 'mesozoo up --at-boot --coords 1 --masters 1 --no-example; sync');
  // The job writes at its end, because the kernel flushes what is 30 s old by itself.
  const job = await guest.run(
    'anna',
    `${SLURM}; sbatch --parsable -W -o out --wrap 'sleep 62; seq 100000 >result; echo done'`,
  );
  await guest.cutPower();
  await guest.powerOn();

  // A second attempt needs a minute before it writes, so these are the files of the first.
  expect(await guest.run('anna', 'cat out; seq 100000 | cmp - result')).toBe('done');
  const state = await guest.waitUntil('anna', `${SLURM}; sacct -nXPj ${job} -o state | grep .`);
  expect(state).toBe('COMPLETED');
});
