/** Uses a 16 MiB file system in a private mount namespace. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';

const script = `
  import { appendFileSync, globSync, lutimesSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
  import { adjustReserve, checkDisk, checkHeadroom, freeDisk } from ${JSON.stringify(join(import.meta.dirname, 'disk-reserve.ts'))};
  import { openFileStorage } from ${JSON.stringify(join(import.meta.dirname, '../../storage/files.ts'))};
  const data = process.cwd();
  const show = () => console.log(globSync(['reserve', 'sandboxes/*/work']).sort().join(' '));
  const start = () => freeDisk(data, data + '/sandboxes', { warn() {} }).then(show);
  const end = (name, code = 1) => symlinkSync(code + ' 0 0 clean', 'sandboxes/' + name + '/run.1/exit');
  const fill = () => { try { appendFileSync('sandboxes/large/work/x', Buffer.alloc(2 ** 24)); } catch {} };
  await start();
  for (const name of ['earlier', 'large', 'small']) {
    for (const part of ['/work', '/run.1']) mkdirSync('sandboxes/' + name + part, { recursive: true });
    symlinkSync('0 0 0', 'sandboxes/' + name + '/run.1/started');
  }
  end('small');
  end('earlier');
  writeFileSync('sandboxes/earlier/work/x', Buffer.alloc(2 ** 21));
  for (const part of ['work', 'run.1/exit']) lutimesSync('sandboxes/earlier/' + part, 1, 1);
  console.log(checkHeadroom(data) ?? 'space');
  fill();
  await start();
  writeFileSync('journal', 'fits');
  fill();
  console.log(checkHeadroom(data).split(':')[0]);
  await start();
  end('large', 0);
  await start();
  rmSync('sandboxes/large/run.1/exit');
  end('large');
  await start();
  adjustReserve(data);
  show();
  const storage = openFileStorage('state', async () => {
    console.log(checkDisk(data).split(':')[0]);
    rmSync('sandboxes/large/work/x');
  });
  mkdirSync('sandboxes/large/work');
  fill();
  storage.append('log', [Buffer.alloc(9)], (failure) => console.log(failure ?? checkDisk(data) ?? 'saved'));`;

it('a full disk frees the reserve, and then the files of the failed task that filled it, and a write waits', async () => {
  const disk = mkdtempSync(join(tmpdir(), 'mesozoo-reserve-'));
  onTestFinished(() => rmSync(disk, { recursive: true }));
  const line =
    'mount -t tmpfs -o size=16m tmpfs "$2" && cd "$2" && exec "$0" --input-type=module -e "$1"';
  const ownMounts = process.getuid?.() === 0 ? '-m' : '-rm';
  const { stdout } = await promisify(execFile)('unshare', [
    ownMounts,
    'sh',
    '-c',
    line,
    process.execPath,
    script,
    disk,
  ]);
  expect(
    stdout
      .replace(/sandboxes\/|\/work/g, '')
      .trim()
      .split('\n'),
  ).toEqual([
    'reserve',
    'space',
    'earlier large small',
    'the disk is nearly full',
    'earlier large small',
    'earlier large small',
    'earlier small',
    'reserve earlier small',
    'the disk is full',
    'saved',
  ]);
}, 120_000);

it('a disk whose inodes run low has no headroom', async () => {
  const disk = mkdtempSync(join(tmpdir(), 'mesozoo-reserve-'));
  onTestFinished(() => rmSync(disk, { recursive: true }));
  const check = `import { checkHeadroom } from ${JSON.stringify(join(import.meta.dirname, 'disk-reserve.ts'))};
    console.log(checkHeadroom('.') ?? 'free');`;
  const line = `mount -t tmpfs -o size=16m,nr_inodes=1000 tmpfs "$2" && cd "$2" &&
    for last in 900 960; do touch $(seq $last) && "$0" --input-type=module -e "$1"; done`;
  const ownMounts = process.getuid?.() === 0 ? '-m' : '-rm';
  const args = [ownMounts, 'sh', '-c', line, process.execPath, check, disk];
  const { stdout } = await promisify(execFile)('unshare', args);
  expect(stdout).toMatch(/^free\nthe disk is nearly full: free some inodes/);
}, 120_000);
