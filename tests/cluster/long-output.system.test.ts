/** Long output and many small files on a real cluster: whole, in bounded memory, and through faults. */
import { execFileSync, spawn } from 'node:child_process';
import { createHash, hash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { pause, startCluster, type TestCluster } from './harness.ts';

const MIB = 1024 * 1024;
const TEXT_MIB = 96;
const TIMEOUT_MS = 240_000;
const SMALL = ['--cpus', '0.5', '--mem', '128'];
const launcher = resolve(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-long-'));
const shell = (script: string) =>
  execFileSync('bash', ['-ec', script], { cwd: directory, encoding: 'utf8' });
let cluster: TestCluster;
let text: Buffer;

beforeAll(async () => {
  shell(`head -c ${TEXT_MIB}M < <(base64 -w 127 /dev/urandom) > text`);
  text = readFileSync(join(directory, 'text'));
  // Without HTTP, every byte crosses NATS.
  cluster = await startCluster({ coords: 1, masters: 2, agents: 1 });
}, 120_000);
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
});

/** Nothing is read from the command before `read`, which calls `onProgress` with each chunk. */
function start(...args: string[]) {
  const child = spawn(process.execPath, [launcher, ...args], {
    cwd: directory,
    env: { ...process.env, MESOZOO_NATS: cluster.natsUrl },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const errors = child.stderr.toArray();
  const closed = once(child, 'close');
  const read = async (onProgress?: (bytes: number) => Promise<void>, exitCode = 0) => {
    const digest = createHash('sha256');
    let bytes = 0;
    for await (const chunk of child.stdout) {
      digest.update(chunk);
      bytes += chunk.length;
      await onProgress?.(bytes);
    }
    expect((await closed)[0], (await errors).join('')).toBe(exitCode);
    return { bytes, sha256: digest.digest('hex') };
  };
  return { child, read };
}

/** Includes sockets. */
function getReadBytes(pid: number | undefined): number {
  return Number(/^rchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))![1]);
}

test.each([
  ['a task', ['submit', ...SMALL, '--', 'cat text; touch ended'], 1],
  ['an array', ['submit', '--array', '1-2', ...SMALL, '--', 'cat text; touch ended'], 2],
  ['a job', ['submit', '-f', 'job.json'], undefined],
])(
  'the output of %s waits for its reader, and bypasses the master',
  async (_, args, copies) => {
    shell('rm -f ended');
    const task = { name: 'a', command: 'cat text; touch ended', resources: { cpus: 0.5 } };
    writeFileSync(join(directory, 'job.json'), JSON.stringify({ tasks: [task] }));
    const master = cluster.pidOf(await cluster.leadingMaster());
    const before = getReadBytes(master);
    const { child, read } = start(...args);
    await expect.poll(() => shell('ls'), { timeout: 120_000 }).toContain('ended');
    // A client that reads on would have taken a large part by then.
    await pause(4_000);
    expect(getReadBytes(child.pid)).toBeLessThan((TEXT_MIB / 2) * MIB);
    const { bytes, sha256 } = await read();
    if (copies === undefined) expect(bytes).toBeGreaterThan(text.length);
    else expect(sha256).toBe(hash('sha256', Buffer.concat(Array(copies).fill(text))));
    expect(getReadBytes(master) - before).toBeLessThan(text.length / 4);
  },
  TIMEOUT_MS,
);

test(
  'a reader that is behind gets the attempts of a retried task whole and in order, and an error',
  async () => {
    const script = `echo >> tries; case $(wc -l < tries) in
      1) cat text; exit 1;; 2) head -c 3M text; exit 1;; 3) echo third;; esac`;
    const { child, read } = start('submit', '-n', 'thrice', '--retry', '3', ...SMALL, '--', script);
    await once(child.stdout, 'readable');
    await start('wait', 'thrice').read();
    const expected = Buffer.concat([text, text.subarray(0, 3 * MIB), Buffer.from('third\n')]);
    expect(await read(undefined, 1)).toEqual({
      bytes: expected.length,
      sha256: hash('sha256', expected),
    });
  },
  TIMEOUT_MS,
);

test(
  'small files, links and large files arrive alike, by cp and as artifacts',
  async () => {
    shell(`mkdir -p tree/deep/er tree/empty; cd tree
      head -c 2000000 /dev/urandom | split -a 4 -b 1500 - deep/
      head -c 3000000 /dev/urandom > deep/aaam.large
      touch none deep/er/stdout; echo same > one; echo same > 'tw o'; chmod 750 one; ln -s one link`);
    await start('submit', '-n', 'maker', ...SMALL, '--artifact', 'tree', '--', 'true').read();
    await start('cp', 'maker:tree', 'copy').read();
    const receive = 'cp -a "$MESOZOO_INPUTS/maker/tree" received';
    await start('submit', '--depends-on', 'maker', ...SMALL, '--', receive).read();
    await start('submit', '-n', 'globber', ...SMALL, '--artifact', 'tree/*', '--', 'true').read();
    const receiveMatches = 'cp -a "$MESOZOO_INPUTS/globber/tree" matched';
    await start('submit', '--depends-on', 'globber', ...SMALL, '--', receiveMatches).read();
    for (const copy of ['copy', 'received', 'matched'])
      expect(shell(`diff -r tree ${copy}; stat -c %a ${copy}/one`)).toBe('750\n');
  },
  TIMEOUT_MS,
);

test(
  'a killed master, NATS server and agent lose and repeat no byte',
  async () => {
    await start('submit', '-d', '-n', 'long', ...SMALL, '--', 'cat text').read();
    await start('wait', 'long').read();
    const victims = [await cluster.leadingMaster(), 'nats', 'agent-1'];
    let killed = 0;
    const { sha256 } = await start('logs', 'long').read(async (bytes) => {
      if (killed === victims.length || bytes < (killed + 1) * 20 * MIB) return;
      const name = victims[killed++]!;
      await cluster.kill(name);
      cluster.start(name);
    });
    expect([killed, sha256]).toEqual([3, hash('sha256', text)]);
  },
  TIMEOUT_MS,
);
