/** srun reaches a node in three ways: directly, forwarded through the cluster, and from outside the job. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { createTrainingHosts } from './hosts.ts';

const lab = createTrainingHosts();
const pollOptions = { timeout: 120_000, interval: 1000 };
const read = (name: string) =>
  existsSync(lab.getPath(name)) ? readFileSync(lab.getPath(name), 'utf8') : '';
const count = (name: string, line: string) => read(name).split(`${line}\n`).length - 1;

test('steps outlast a partition of 75 s', { timeout: 600_000 }, async () => {
  writeFileSync(
    lab.getPath('step.sh'),
    `echo started >>starts; until [ -e stop ]; do echo working; sleep 1; done; echo ended`,
  );
  const submit = async (name: string, nodes: string) => {
    const script = 'echo "ports=$MESOZOO_RANK_PORTS"; srun sh step.sh; echo "code $?"';
    await lab.run(`sbatch -N2 -w ${nodes} --mem=100 -o ${name} --wrap '${script}'`);
    await expect.poll(() => read(name), pollOptions).toContain('working');
  };
  await submit('forwarded', 'head,gpu1');
  expect(read('forwarded')).toContain('ports=\n');
  await submit('direct', 'gpu1,gpu2');
  await lab.run(
    '(salloc -w gpu2 --mem=100 srun sh step.sh; echo "code $?") </dev/null >outside 2>&1 &',
  );
  await expect.poll(() => count('starts', 'started'), pollOptions).toBe(5);

  const hosts = [lab.getHost('gpu1'), lab.getHost('gpu2')];
  for (const host of hosts) host.partition();
  await pause(75_000);
  expect(await lab.run('mesozoo explain 1 --json')).toContain('waits until the agent returns');
  for (const host of hosts) host.heal();
  writeFileSync(lab.getPath('stop'), '');

  for (const [name, tasks] of Object.entries({ forwarded: 2, direct: 2, outside: 1 })) {
    await expect.poll(() => read(name), pollOptions).toContain('code ');
    expect([count(name, 'code 0'), count(name, 'ended')], read(name)).toEqual([1, tasks]);
  }
  expect(count('starts', 'started')).toBe(5);
});

test("srun gives up with its job, at the end of the role's wait", {
  timeout: 300_000,
}, async () => {
  await lab.run(
    `(salloc -w gpu2 --mem=100 srun sh -c 'echo started; sleep 600'; echo "code $?") </dev/null >lost 2>&1 &`,
  );
  await expect.poll(() => read('lost'), pollOptions).toContain('started');
  await lab.run('mesozoo role set default --unreachable-seconds 5s');
  lab.getHost('gpu2').partition();
  await expect.poll(() => read('lost'), pollOptions).toMatch(/lost contact.*code [1-9]/s);
  lab.getHost('gpu2').heal();
});
