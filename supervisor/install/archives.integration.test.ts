import { spawn } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { tryReadText } from '#runtime/basics/try-read.ts';
import { packInstallation } from './archives.ts';

const PATIENT = { timeout: 50_000 };

/** A clone whose `prepack` writes to dist/ and to the temporary directory, and then runs `end`. */
function createClone(end: string) {
  const home = mkdtempSync(join(tmpdir(), 'mesozoo-pack-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const [clone, work] = [join(home, 'a clone'), join(home, 'work')];
  for (const path of [clone, work]) mkdirSync(path);
  const prepack = `mkdir dist; mktemp -d >../temporary; ${end}`;
  const manifest = { name: 'a', version: '1.0.0', scripts: { prepack, postpack: 'rm -r dist' } };
  writeFileSync(join(clone, 'package.json'), JSON.stringify(manifest));
  writeFileSync(join(clone, 'package-lock.json'), '{}');
  const listLeftovers = () =>
    [join(clone, 'dist'), readFileSync(join(home, 'temporary'), 'utf8').trim(), work].filter(
      existsSync,
    );
  return { home, clone, work, listLeftovers };
}

test('packing a clone leaves only the package', async () => {
  const { clone, work, listLeftovers } = createClone('true');
  expect(await packInstallation(work, clone)).toBe(join(work, 'a-1.0.0.tgz'));
  expect(readdirSync(work)).toEqual(['a-1.0.0.tgz']);
  expect(listLeftovers()).toEqual([work]);
});

test('a failed pack names the cause, and leaves nothing', async () => {
  const { clone, work, listLeftovers } = createClone('echo no $((6 * 7)) >&2; exit 1');
  await expect(packInstallation(work, clone)).rejects.toThrow(/"npm pack" failed .*no 42/s);
  expect(listLeftovers()).toEqual([]);
});

test.each(['SIGINT', 'SIGKILL'])(
  '%s to the caller ends the pack, and leaves nothing',
  async (signal) => {
    const { home, clone, work, listLeftovers } = createClone('echo $$ >../pid; exec sleep 600');
    const script =
      'import(process.argv[1]).then((m) => m.packInstallation(...process.argv.slice(2)))';
    const args = ['-e', script, join(import.meta.dirname, 'archives.ts'), work, clone];
    const caller = spawn(process.execPath, args, { detached: true, stdio: 'ignore' });
    onTestFinished(() => void caller.kill('SIGKILL'));
    const readPid = () => tryReadText(join(home, 'pid'))?.trim();
    await expect.poll(readPid, PATIENT).toBeTruthy();
    expect(listLeftovers()).toHaveLength(3);
    // To the whole group, as a terminal sends Ctrl-C.
    process.kill(-caller.pid!, signal);
    await expect.poll(listLeftovers, PATIENT).toEqual([]);
    await expect.poll(() => tryReadText(`/proc/${readPid()}/cmdline`) ?? '', PATIENT).toBe('');
  },
);
