/** GPUs on cgroup v2, under the system unit. /dev/full and /dev/random stand in for two of them. */
import { expect, test } from 'vitest';
import { useGuest } from './harness/guest.ts';

const guest = useGuest();
const run = (script: string, input?: string) => guest.run('root', script, input);
const install = (name: string, script: string) =>
  run(`cat >/usr/local/bin/${name}; chmod +x /usr/local/bin/${name}`, `#!/bin/sh\n${script}\n`);
const SUBMIT = 'mesozoo submit --cpus 0.1';

/** In a starved guest nvidia-smi can time out. The supervisor then has to start the agent again. */
async function awaitAgentWithGpus(): Promise<void> {
  await guest.waitUntil(
    'root',
    `line=$(grep -rh '"isolation"' .mesozoo/logs | tail -1)
    pid=$(echo "$line" | grep -oP '"pid":\\K\\d+')
    case $line in *'gpu T4'*) kill -0 $pid ;; *) kill -9 $pid; false ;; esac &&
      mesozoo agent ls | grep active`,
  );
}

test('a task opens only its own GPU, also after a reload of systemd and a restart', async () => {
  await install(
    'nvidia-smi',
    "case $1 in --query-gpu=*) echo '0, GPU-a, T4, 1'; echo '1, GPU-b, T4, 1' ;; esac",
  );
  await install('look', 'echo opens $(for n in 0 1; do head -c0 /dev/nvidia$n && echo $n; done)');
  await run('mknod -m 666 /dev/nvidia0 c 1 7; mknod -m 666 /dev/nvidia1 c 1 8');
  // On a busy host, `up` stops waiting before the cluster is ready.
  await guest.tryRun('root', 'mesozoo up --at-boot --coords 1 --masters 1 --no-example');
  await awaitAgentWithGpus();
  await run(`${SUBMIT} --detach --gpus 1 --name holder --health-cmd 'look >>/tmp/checks' \\
    --health-delay 0s --health-timeout 5m -- sleep 9999`);
  expect(await guest.waitUntil('root', 'sort -u /tmp/checks | grep .')).toBe('opens 0');

  await run('systemctl daemon-reload; systemctl restart mesozoo');
  await awaitAgentWithGpus();
  expect(await guest.waitUntil('root', 'mesozoo exec holder -- "look 2>&-"')).toBe('opens 0');
  expect(await run(`${SUBMIT} -- look`)).toBe('opens');
  expect(await run('mesozoo slurm srun --gres=gpu:1 look')).toBe('opens 1');
  expect(await run('sort -u /tmp/checks')).toBe('opens 0');
});
