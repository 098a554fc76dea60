/** Stops a host whose file system has become read-only after an error. Needs root. */
import { expect, it, onTestFinished } from 'vitest';
import { openShell } from './shell.ts';

const UP = 'mesozoo up --detach --coords 1 --masters 1 --no-example --data disk/data';
const MOUNT = 'mount -o loop,errors=remount-ro image disk';
const BREAK_DISK =
  'echo test >/sys/fs/ext4/$(basename $(findmnt -no SOURCE disk))/trigger_fs_error; until ! touch disk/probe; do sleep 0.2; done';
const AGENT_PID = `$(node -p "require('./disk/data/processes.json').children.find(({ name }) => name === 'agent-1').pid")`;
const SUPERVISOR_PID = `$(node -p "require('./disk/data/processes.json').supervisor.pid")`;
/** Each job finishes in its second run. The first saves at SIGTERM, and the second ignores it. */
const SUBMIT = `
submit() { mesozoo submit -d --cpus 0.1 --grace 3s -- "[ -e pid-$1 ] && echo $1 >>ledger && exit; $2; echo \\$\\$ >pid-$1; while :; do sleep 0.2; done"; }
submit saves "trap 'echo saved >>ledger; exit 0' TERM"
submit ignores "trap '' TERM"
until [ -s pid-saves ] && [ -s pid-ignores ]; do sleep 0.2; done`;

it.each([
  ['runs', 'true'],
  ['has crashed', `kill -KILL ${SUPERVISOR_PID} ${AGENT_PID}`],
  [
    'has stopped',
    `kill -KILL ${SUPERVISOR_PID}; kill ${AGENT_PID}; until [ -e disk/data/agent-1/stopped.json ]; do sleep 0.2; done`,
  ],
])('down stops the tasks of an agent that %s', { timeout: 280_000 }, async (_, endAgent) => {
  const { run, fail, attempt } = await openShell();
  await run(`mkdir disk && truncate -s 2G image && mkfs.ext4 -q image && ${MOUNT}`);
  onTestFinished(async () => {
    await attempt('mesozoo down --now --data disk/data; umount --lazy disk');
  }, 120_000);
  await run(UP);
  await run(SUBMIT);
  await run(`${endAgent}; sync -f disk; ${BREAK_DISK}`);
  expect(await run('mesozoo down --data disk/data')).toContain('stopped');
  await fail('kill -0 $(cat pid-saves) || kill -0 $(cat pid-ignores)');
  await run('until umount disk; do sleep 0.5; done');
  // A mount namespace that another test has created meanwhile keeps the broken file system mounted,
  // and `mount` would share it for the same file.
  await run('cp image copy && mv copy image');
  await run(`e2fsck -p image; ${MOUNT} && ${UP}`);
  await run('mesozoo wait 1 2');
  expect(await run('sort ledger')).toBe('ignores\nsaved\nsaves\n');
});
