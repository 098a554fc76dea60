/** Coords keep their ZooKeeper clients while all their disks stall, however fast those were before. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { startCluster } from '../../cluster/harness.ts';
import { python } from '../support/third-party-clients.ts';

const run = promisify(execFile);
const here = import.meta.dirname;

it('a reader with a session of 6 s stays connected through a stall of 7 s', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-stall-'));
  const env = { LD_PRELOAD: join(directory, 'sync.so'), STALL_FILE: join(directory, 'stall') };
  await run('gcc', ['-shared', '-fPIC', '-o', env.LD_PRELOAD, join(here, 'stalling-sync.c')]);
  const cluster = await startCluster({ masters: 1, agents: 0, env });
  onTestFinished(async () => {
    rmSync(directory, { recursive: true });
    await cluster.stop();
  });
  const servers = cluster.zookeeperAddresses.map(({ host, port }) => `${host}:${port}`).join();
  const { stdout } = await run(python, [join(here, 'disk_stall.py'), servers, env.STALL_FILE]);
  expect(JSON.parse(stdout)).toEqual({ wasWriteStalled: true, readerStates: [] });
}, 120_000);
