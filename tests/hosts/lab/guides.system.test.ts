/** Follows the guides for a lab. The tests build on each other and must run in order. */
import { copyFileSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { which } from '#supervisor/core/programs.ts';
import { listGuideSteps } from '#tests/guide-steps.ts';
import { ensureCondaProgram } from '#tests/support/conda.ts';
import type { Account } from './accounts.ts';
import type { LabHost } from './host.ts';
import { Lab } from './lab.ts';
import { quote, runOk } from './shell.ts';

const timeout = 400_000;
let lab: Lab;
let head: LabHost;
let gpu1: LabHost;

beforeAll(async () => {
  lab = await Lab.open();
  head = await lab.addInstalledHost('head');
  gpu1 = await lab.addHost('gpu1', { gpus: 2 });
}, timeout);
afterAll(() => lab?.close(), timeout);

function readGuide(path: string) {
  const text = readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');
  const steps = listGuideSteps(text);
  /** Runs the next commands, up to the one that contains `last`, and returns its stdout. */
  async function followThrough(last: string, host = head, account: Account = 'root') {
    for (;;) {
      const { command, pattern } = steps.shift()!;
      const { code, out, all } = await host.run(command, account);
      expect(all, command).toMatch(pattern);
      expect(code, all).toBe(0);
      if (command.includes(last)) return out.trim();
    }
  }
  const files = [...text.matchAll(/^```(?:sh|text)\n(.*?)^```$/gms)].map(([, file]) => file!);
  return { steps, files, followThrough };
}

describe('Set up a lab', { timeout }, () => {
  const { steps, followThrough } = readGuide('docs/tutorials/lab.md');

  test("bare hosts run a colleague's job, within the limits", async () => {
    await gpu1.runOk(`${await followThrough('host invite')} --at-boot`);
    await followThrough('--maximum-per-user');
    for (const host of lab.hosts) await host.runOk('mesozoo doctor');
    await followThrough('cat slurm', gpu1, 'ada');
    expect(await head.runOk('sacct -XnP -j 1 -o Timelimit,AllocTRES')).toMatch(/^04:00:00.*mem=1G/);
  });

  test('a host is taken out for repair, and a job waits for it', async () => {
    await followThrough('sinfo -R');
    await gpu1.cutPower();
    const job = await head.runOk('sbatch --parsable --gres=gpu:1 --wrap true', 'bob');
    await gpu1.boot();
    await followThrough('RESUME');
    await head.runOk(`mesozoo wait ${job}`);
    await followThrough('mesozoo status');
    expect(steps).toEqual([]);
  });
});

describe('ssh into a job', { timeout }, () => {
  const { steps, files, followThrough } = readGuide('docs/tasks/ssh.md');
  const [proxy, config, laptopConfig] = files.map(quote);
  const runAsAda = (script: string) => head.runOk(script, 'ada');

  beforeAll(async () => {
    // The package of sshd is only unpacked on this machine.
    for (const host of lab.hosts) {
      mkdirSync(host.path('/opt/sbin'));
      copyFileSync(which('sshd')!, host.path('/opt/sbin/sshd'));
      await host.runOk('mount -t overlay -o lowerdir=/opt/sbin:/usr/sbin overlay /usr/sbin');
    }
  });

  test("a session runs in the job's cgroup, with a terminal and a forwarded port", async () => {
    await followThrough('known_hosts', head, 'ada');
    await runAsAda(`echo ${proxy} >.ssh/job-proxy; echo ${config} >.ssh/config`);
    await followThrough('scp', head, 'ada');
    await gpu1.runOk('cmp /etc/hosts /tmp/hosts');
    expect(await runAsAda("ssh -tt job-3 'tty; cat /proc/self/cgroup'")).toMatch(
      /^\/dev\/pts\/.*\/task-/s,
    );
    const page = await runAsAda(
      `ssh -L 8888:localhost:8888 job-3 'cd /tmp; python3 -m http.server -b localhost 8888' &>/dev/null &
      curl -s --retry 100 --retry-delay 1 --retry-all-errors localhost:8888/hosts; kill $!`,
    );
    expect(page).toContain('gpu1');
    await expect.poll(async () => (await gpu1.run('pgrep -u ada -a python3')).out).toBe('');
    await expect
      .poll(() => runAsAda('sacct -nP -j 3 -o JobID,State'), { timeout: 60_000, interval: 1000 })
      .not.toMatch(/\.\d+\|RUNNING/);
  });

  test('a host outside the cluster connects through one inside', async () => {
    const laptop = await lab.addHost('laptop');
    await head.runOk(`set -e; id sshd || useradd --system sshd; mkdir /run/sshd
      ssh-keygen -q -t ed25519 -N '' -f key; /usr/sbin/sshd -f /dev/null -h ~/key`);
    const output = await laptop.runOk(
      `set -e; cd .ssh; echo ${laptopConfig} >config; ssh-keyscan -T 60 head >>known_hosts
      ssh-keygen -q -t ed25519 -N '' -f id_ed25519; cp id_ed25519.pub authorized_keys
      ssh job-3 hostname`,
      'ada',
    );
    expect(output).toBe('gpu1');
    await followThrough('scancel', head, 'ada');
    expect(steps).toEqual([]);
  });
});

describe('Images on a shared cluster', { timeout }, () => {
  const { steps, files, followThrough } = readGuide('docs/tasks/apptainer.md');
  const [batchScript, program] = files.map(quote);
  const runAsAda = (script: string) => head.runOk(script, 'ada');
  const awaitFile = (name: string, pattern: RegExp) =>
    expect
      .poll(() => runAsAda(`cat ${name}`), { timeout: 120_000, interval: 500 })
      .toMatch(pattern);
  /** Needs the image for a while after the signal. */
  const SLOW_SAVER = `trap 'sleep 1; cat /message >>log; exit' USR1 TERM
    echo ready >log; while :; do sleep 0.2; done`;

  async function expectNothingLeft(job: string) {
    await head.run(`mesozoo wait ${job}`);
    // The agent reads the output as the job's account.
    const list =
      'pgrep -a -u ada -r D,R,S,T | grep -v reader-main; grep -l apptainer /proc/*/mounts';
    for (const host of lab.hosts) expect((await host.run(list)).out).toBe('');
  }

  beforeAll(async () => {
    const prefix = quote(join(await ensureCondaProgram('apptainer'), '../..'));
    await runOk(`cp -a ${prefix} ${lab.outside}/apptainer`);
    // Without udev, only root may open this machine's /dev/fuse. `--pid` needs a whole proc file
    // system, and the lab's boot id covers a file of /proc.
    for (const host of lab.hosts)
      await host.runOk(`set -e; mknod -m 666 /run/fuse c 10 229; mount --bind /run/fuse /dev/fuse
        mkdir /run/proc; mount -t proc proc /run/proc
        ln -s /mnt/apptainer/bin/{apptainer,*squash*,fuse-overlayfs} /usr/local/bin`);
    await runAsAda(`set -e; install -D /bin/busybox /tmp/image/bin/busybox
      /tmp/image/bin/busybox --install /tmp/image/bin; echo saved >/tmp/image/message
      apptainer build tools.sif /tmp/image
      echo ${batchScript} >train.sbatch; echo ${program} >train.sh; echo ${quote(SLOW_SAVER)} >save.sh`);
  }, timeout);

  test('a colleague without the grant is sent to the guide', async () => {
    await followThrough('grant');
    const { all } = await head.run('mesozoo submit -d --image busybox -- true', 'ada');
    expect(all).toMatch(/permission denied.*docs\/tasks\/apptainer\.md/);
  });

  test('a job saves at its warning, resumes, and saves again when it is cancelled', async () => {
    await followThrough('sbatch', head, 'ada');
    await awaitFile('train.out', /from step 0/);
    await gpu1.runOk('pgrep -u ada squashfuse');
    await followThrough('TimeLimit', head, 'ada');
    await awaitFile('train.out', /saved step (\d+)\n.*from step \1 [^\n]*$/s);
    await followThrough('scancel', head, 'ada');
    await expectNothingLeft('4');
    await followThrough('grep', head, 'ada');
  });

  test('a clean environment names the GPUs only if they are passed on', async () => {
    await followThrough('--cleanenv', head, 'ada');
    expect(steps).toEqual([]);
    const output = await runAsAda(
      "srun --gres=gpu:1 apptainer exec --nv --cleanenv tools.sif sh -c 'env | grep CUDA; which nvidia-smi'",
    );
    expect(output).toBe('/usr/bin/nvidia-smi');
  });

  const WRAPPED = "tools.sif sh -c 'sh save.sh; echo next >>log'";
  test.each([
    {
      name: 'a signal for all processes',
      submit:
        'sbatch --parsable --wrap "exec apptainer exec --writable-tmpfs tools.sif sh save.sh"',
      signal: 'scancel -f -s USR1 $job',
    },
    {
      name: 'SIGTERM, below a shell in the image',
      submit: `mesozoo submit -d --grace 1h -- "apptainer exec --pid ${WRAPPED}; echo next >>log"`,
      signal: 'scancel $job',
    },
    {
      name: 'a warning, below a shell in the image',
      submit: `mesozoo submit -d --timeout 1h --warning USR1@299s -- apptainer exec ${WRAPPED}`,
      signal: 'scontrol update JobId=$job TimeLimit=5',
      log: 'ready\nsaved\nnext',
    },
    {
      name: 'SIGTERM, in a terminal',
      submit: 'mesozoo submit -d --pty --grace 1m -- apptainer exec tools.sif sh save.sh',
      signal: 'scancel $job',
    },
  ])('a program saves after $name', async ({ submit, signal, log = 'ready\nsaved' }) => {
    const job = await runAsAda(`rm -f log; ${submit}`);
    await awaitFile('log', /ready/);
    await runAsAda(`job=${job}; ${signal}`);
    await expectNothingLeft(job);
    expect(await runAsAda('cat log')).toBe(log);
  });
});

test('a job whose step loses its home on another node fails, and starts only once', {
  timeout,
}, async () => {
  const script =
    'srun sh -c "echo >begun\\$SLURM_PROCID; until [ -e go ]; do sleep 1; done; cat ~/go"';
  const job = await head.runOk(`sbatch --parsable -N2 --wrap 'hostname >>first; ${script}'`, 'bob');
  const first = await head.runOk('until [ -e begun1 ]; do sleep 1; done; cat first', 'bob');
  const [sound, broken] = first === 'head' ? [head, gpu1] : [gpu1, head];
  await broken.runOk('umount --lazy /home');
  await sound.runOk('touch go', 'bob');
  await expect
    .poll(() => head.runOk(`sacct -XnP -j ${job} -o State`), { timeout: 120_000, interval: 1000 })
    .toBe('FAILED');
  await broken.mount();
  expect(await head.runOk('cat first', 'bob')).toBe(first);
});

test('status names the full disk of the only server', { timeout }, async () => {
  await head.fillDisk();
  // The coords go on until they have filled the preallocated part of their logs.
  const writeAndAsk = 'seq 100000 | timeout 20 mesozoo zk create -s /filler- -; mesozoo status';
  await expect
    .poll(async () => (await head.run(writeAndAsk)).all, { timeout: 120_000 })
    .toContain('on this host, the disk of /var/lib/mesozoo is full');
  expect((await head.run('mesozoo status', 'ada')).all).toContain('is full');
});
