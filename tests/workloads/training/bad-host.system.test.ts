/** Of 40 queued jobs, only those fail that were placed on a dead GPU or a broken host. */
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { createTrainingHosts } from './hosts.ts';

const POLL = { timeout: 90_000, interval: 1_000 };
const TIMEOUT_MS = 300_000;
const CHECK = '/usr/local/bin/check-host';
const BROKEN = '/usr/local/broken';
/** Fails as soon as its GPU or its host does. */
const JOB = `touch "started-$NVIDIA_VISIBLE_DEVICES"
until [ -e ${BROKEN} ] || [ -e "dead-$NVIDIA_VISIBLE_DEVICES" ]; do sleep 0.5; done
rm "started-$NVIDIA_VISIBLE_DEVICES"; exit 1`;

const lab = createTrainingHosts({
  hosts: {
    gpu1: { env: { MESOZOO_CPUS: '4', MESOZOO_BUSY_GPUS: 'give' } },
    gpu2: { env: { MESOZOO_CPUS: '4' }, options: `--health-check ${CHECK}` },
  },
  prepare(host) {
    const script = `#!/bin/sh\n[ ! -e ${BROKEN} ] || { echo /data is missing; exit 1; }\n`;
    if (host.name === 'gpu2') writeFileSync(host.path(CHECK), script, { mode: 0o755 });
  },
});
const working = { loadPercent: 87, usedMiB: 2048 };
const countStarted = () =>
  readdirSync(lab.directory).filter((name) => name.startsWith('started-')).length;
const listReasons = () => lab.run('sinfo -Rh -o "%N %T %E"');

async function countJobs(): Promise<number[]> {
  const states = (await lab.run('squeue -hr -t all -o %T')).split('\n');
  return ['FAILED', 'RUNNING', 'PENDING'].map(
    (state) => states.filter((one) => one === state).length,
  );
}

test('a dead GPU fails one job', { timeout: TIMEOUT_MS }, async () => {
  await lab.run(`sbatch --array=1-40 --no-requeue --gres=gpu:1 --mem=32 --wrap '${JOB}'`);
  await expect.poll(countStarted, POLL).toBe(8);
  const smi = lab.getNvidiaSmi('gpu1');
  smi.set({ gpus: [working, { isLost: true }, working, working] });
  writeFileSync(lab.getPath(`dead-${smi.getUuid(1)}`), '');
  await expect.poll(listReasons, POLL).toMatch(/gpu1 mixed GPU 1 withdrawn: .* exited with 15/);
  await expect.poll(countJobs, POLL).toEqual([1, 7, 32]);
  await expect.poll(() => lab.run('mesozoo stats'), POLL).toMatch(/87% +2(\.0)? GiB/);
  // The withdrawn GPU is not free, and no part of the capacity in RAR.
  await expect
    .poll(() => lab.run('mesozoo status; [ $? = 4 ]'), POLL)
    .toMatch(/GPUS FREE[\s\S]* gpu1 .*iB +0 of 4 [\s\S]*RAR .*, gpus 100 %/);
});

test('a broken host fails its four jobs', { timeout: TIMEOUT_MS }, async () => {
  writeFileSync(lab.getHost('gpu2').path(BROKEN), '');
  await expect.poll(listReasons, POLL).toContain('gpu2 drained /data is missing');
  await expect.poll(countJobs, POLL).toEqual([5, 3, 32]);
  expect(await lab.run('mesozoo status; [ $? = 4 ]')).toMatch(
    /gpu2 +unhealthy .*\/data is missing/,
  );
  // It needs every GPU of both hosts.
  await lab.run('scancel $(sbatch --parsable -N2 --gres=gpu:4 --mem=32 --wrap true)');
});

test('both are used again after their repair', { timeout: TIMEOUT_MS }, async () => {
  const smi = lab.getNvidiaSmi('gpu1');
  rmSync(lab.getPath(`dead-${smi.getUuid(1)}`));
  smi.set({ gpus: [{}, {}, {}, {}] });
  rmSync(lab.getHost('gpu2').path(BROKEN));
  await expect.poll(countStarted, POLL).toBe(8);
  await expect.poll(countJobs, POLL).toEqual([5, 8, 27]);
});

test('scontrol drains a node with a reason, and resumes it', { timeout: TIMEOUT_MS }, async () => {
  await expect(lab.run('scontrol update NodeName=gpu[2-3] State=DRAIN Reason=x')).rejects.toThrow(
    'Invalid node name',
  );
  await lab.run('scontrol update NodeName=gpu1 State=DRAIN Reason="a loud fan"');
  expect((await listReasons()).trim()).toBe('gpu1 draining a loud fan');
  await lab.run('scontrol update nodename=gpu1 state=resume');
  expect((await listReasons()).trim()).toBe('');
});
