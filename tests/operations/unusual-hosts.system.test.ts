/** A cluster whose servers have disks of their own, under a uid that has no account. Needs root. */
import { execFile } from 'node:child_process';
import { chownSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { reservePortOffset } from '../support/nats-server.ts';

const UID = 43_000;
const root = resolve(import.meta.dirname, '../..');

test('the cluster starts, runs a task, and is recovered and restored on its mount points', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-unusual-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  chownSync(directory, UID, UID);
  const offset = await reservePortOffset(1, [4222, 5050, 5051]);
  // The clone may be closed to the uid, so it is mounted elsewhere. There is no HOME either.
  const script = `exec 2>&1
mkdir clone && mount --rbind "$0" clone
mesozoo() {
  setpriv --reuid ${UID} --regid ${UID} --clear-groups env -i PATH="$PATH" \
    MESOZOO_CPU_PRIORITY=0 MESOZOO_NATS=nats://127.0.0.1:${4222 + offset} "$PWD/clone/cli/mesozoo" "$@"
}
up() { mesozoo up --detach --no-example --coords 1 --masters 1 --anonymous off --port-offset ${offset} "$@"; }
mount_disks() {
  for disk in $1/coord-1 $1/master-1; do
    mkdir -p $disk && mount -t tmpfs -o uid=${UID},mode=755 disk $disk && mkdir -m 700 $disk/lost+found
  done
  chown ${UID} $1
}
trap 'mesozoo down --data first; mesozoo down --data second' EXIT

mount_disks first
up --data first
mesozoo submit --cpus 0.1 -- 'echo "task of $(id -u)"'
mesozoo zk create /greeting hello
mesozoo down --data first
mesozoo recover --yes --data first
mesozoo backup save file --secrets-kept-elsewhere --stale --data first

mount_disks second
mesozoo backup restore file --secrets-file first/secrets.json --coords 1 --data second
up --data second
echo "restored: $(mesozoo zk get /greeting)"
echo "mounted: $(findmnt -no SOURCE first/coord-1) $(findmnt -no SOURCE second/coord-1)"
echo "modes:" $(stat -c %a first/master-1 second/master-1)`;
  const args = ['--mount', 'sh', '-ec', script, root];
  const { stdout } = await promisify(execFile)('unshare', args, { cwd: directory }).catch(
    (error: { stdout: string }) => expect.fail(error.stdout),
  );
  for (const line of [`task of ${UID}`, 'restored: hello', 'mounted: disk disk', 'modes: 700 700'])
    expect(stdout).toContain(line);
}, 240_000);
