/** Limits for an ordinary account, however it starts the cluster. The cases run in order. */
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { installOnce } from '../hosts/lab/packages.ts';
import { packCheckout } from '../operations/upgrade/release.ts';
import { type Account, useGuest } from './harness/guest.ts';

const guest = useGuest();
const SMALL = '--coords 1 --masters 1 --no-example';
const SUBMIT = 'mesozoo submit --cpus 0.1';
const EXCEED = `${SUBMIT} --mem 32 -- dd if=/dev/zero of=/dev/null bs=100M count=1`;
const SLEEP = `${SUBMIT} --detach --mem 50 --no-requeue -- sleep 9999`;
const MANAGER = 'user@1000.service';
const awaitAgent = () => guest.waitUntil('anna', `${SUBMIT} -- true`);
/** Runs a command as anna, but without a login session of hers. */
const asAnna = (command: string) => `cd ~anna; runuser -u anna -- ${command}`;

async function expectLimitEnforced(account: Account = 'anna', command = EXCEED): Promise<void> {
  const { exitCode, stderr } = await guest.tryRun(account, command);
  expect(stderr).toContain('Memory limit exceeded: limit 32 MiB');
  expect(stderr).not.toContain('warning');
  expect(exitCode).toBe(137);
}

/** systemd stops a user manager 10 s after the account's last session. */
async function expectSurvivalOfLogout(processes: string): Promise<void> {
  await guest.run(
    'root',
    `sleep 20; test ! -e /var/lib/systemd/linger/anna; pgrep -f '${processes}'`,
  );
}

test('npm start enforces limits', async () => {
  const start = `cd /opt/mesozoo; npm start -- --data ~/.mesozoo ${SMALL}`;
  const foreground = guest.tryRun('anna', start);
  await awaitAgent();
  await expectLimitEnforced();
  expect(await guest.run('anna', 'mesozoo doctor')).toMatch(/✓ cgroups/);
  const weights = `/sys/fs/cgroup/user.slice/*/${MANAGER}/mesozoo.slice/mesozoo-{servers,tasks}-*/cpu.weight`;
  expect(await guest.run('anna', `cat ${weights}`)).toBe('1000\n107');
  await guest.run('anna', 'mesozoo down');
  expect((await foreground).stdout).not.toContain('limits not enforced');
});

test('a cluster in the background survives a logout, and so do the tasks of a stopped one', async () => {
  await guest.run('anna', `mesozoo up --detach ${SMALL}; ${SLEEP}`);
  await expectSurvivalOfLogout('name agent-[1]');
  await expectLimitEnforced();
  await guest.run('anna', "pkill -QUIT -f 'run-cli.cjs u[p] '");
  await guest.waitUntil('root', '! pgrep nats-server');
  await expectSurvivalOfLogout('^sleep 9999');
  await guest.run('anna', 'mesozoo down');
  await guest.waitUntil('root', '! pgrep -u anna');
});

test('without a session, submit and doctor say that limits are missing, and how to get them', async () => {
  const started = await guest.run('root', asAnna(`mesozoo up --detach ${SMALL}`));
  expect(started).toContain('limits not enforced: mem, cpus, processes (see "mesozoo doctor")');
  const { exitCode, stderr } = await guest.tryRun('root', asAnna(EXCEED));
  expect(stderr).toContain('warning: no memory limit is enforced on guest; run "mesozoo doctor"');
  expect(exitCode).toBe(0);
  const findings = await guest.run('root', asAnna('mesozoo doctor'));
  const remedy = /! cgroups .* run "(.*)" as root/.exec(findings)?.[1];
  expect(remedy).toBe('loginctl enable-linger anna');

  await guest.run('root', `${remedy}; ${asAnna('mesozoo down')}`);
  await guest.run('root', asAnna(`mesozoo up --detach ${SMALL}`));
  await expectLimitEnforced('root', asAnna(EXCEED));
  await guest.run('root', `${asAnna('mesozoo down')}; loginctl disable-linger anna`);
});

test('a system unit with User= enforces limits, and restarts with a task', async () => {
  const unit = `[Service]
    User=anna
    ExecStart=/opt/mesozoo/cli/mesozoo up --data /home/anna/.mesozoo ${SMALL}
    KillMode=process
    KillSignal=SIGQUIT
    Delegate=yes`;
  await guest.waitUntil('root', '! pgrep -u anna');
  await guest.run('root', 'cat >/etc/systemd/system/own.service; systemctl start own', unit);
  await guest.waitUntil('root', asAnna(`${SUBMIT} -- true`));
  await guest.run('anna', SLEEP);
  await guest.run('root', 'systemctl restart own');
  await awaitAgent();
  await expectLimitEnforced();
  expect(await guest.run('anna', 'mesozoo ps')).toMatch(/sleep +running/);
  await guest.run('anna', 'mesozoo down; loginctl disable-linger');
});

test('under her own unit, a task that exceeds --mem fails, and the unit restarts with a limit', async () => {
  await guest.run('anna', `mesozoo up --at-boot ${SMALL}; ${SLEEP}`);
  const readMainPid = () => guest.run('anna', 'systemctl --user show -p MainPID --value mesozoo');
  const pid = await readMainPid();
  await expectLimitEnforced();
  expect(await readMainPid()).toBe(pid);
  await guest.run('anna', 'systemctl --user set-property mesozoo MemoryMax=1500M');
  for (const _ of [1, 2]) {
    await guest.run('anna', 'systemctl --user restart mesozoo');
    await awaitAgent();
  }
  expect(await guest.run('anna', 'mesozoo ps')).toMatch(/sleep +running/);
});

test('a scope that the user has made keeps its servers and tasks, and bounds the offer', async () => {
  await guest.run('anna', 'mesozoo down --not-at-boot');
  const scope = 'systemd-run --user --scope --unit mine -p Delegate=yes -p MemoryMax=1200M';
  expect(await guest.run('anna', `${scope} mesozoo up --detach ${SMALL}`)).toContain('0.6 GiB');
  expect(await guest.run('anna', `${SUBMIT} -- cat /proc/self/cgroup`)).toContain('/mine.scope/');
  await expectLimitEnforced();
});

test('as in "Set up a lab", the package of root starts after the mounts, and runs her job', async () => {
  await guest.run('anna', 'mesozoo down; rm -rf .mesozoo .config/mesozoo .local/bin');
  // The guest has no network, so npm runs outside it.
  const prefix = await installOnce(await packCheckout());
  const files = execFileSync('tar', ['-c', '-C', prefix, 'bin', 'lib'], { maxBuffer: 2 ** 30 });
  const install =
    'tar -x -C /usr/local; install /opt/mesozoo/.mesozoo/bin/nats-server /usr/local/bin';
  await guest.run('root', install, files);
  const slowMount = `[Unit]
    Before=remote-fs.target
    [Service]
    Type=oneshot
    RemainAfterExit=yes
    ExecStart=/bin/sleep 15
    [Install]
    WantedBy=remote-fs.target`;
  const enable = 'cat >/etc/systemd/system/homes.service; systemctl enable homes remote-fs.target';
  await guest.run('root', enable, slowMount);
  // On a busy host, `up` stops waiting before the cluster is ready.
  await guest.run('root', `mesozoo up --at-boot ${SMALL} || systemctl is-active mesozoo`);
  await guest.waitUntil('root', 'mesozoo status && ls /var/lib/mesozoo/cluster.json');

  await guest.reboot();
  await guest.waitUntil('root', 'cd /tmp; mesozoo status');
  const readTime = async (unit: string, event: string) =>
    Number(await guest.run('root', `systemctl show --value -p ${event}TimestampMonotonic ${unit}`));
  const mountedAt = await readTime('homes', 'ActiveEnter');
  expect(mountedAt).toBeGreaterThan(0);
  expect(await readTime('mesozoo', 'InactiveExit')).toBeGreaterThan(mountedAt);
  const job = "sbatch --wait --wrap 'id -un'; cat slurm-1.out";
  expect(await guest.run('anna', job)).toBe('Submitted batch job 1\nanna');
});
