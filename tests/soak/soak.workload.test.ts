/** A short form of `npm run soak`, with added damage that the run must report. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { SoakCluster, sendSignal } from './cluster.ts';
import { type Fault, faults } from './faults.ts';
import { Runner } from './runner.ts';

test('a soak run reports a lost znode, a repeated attempt and a crash, and nothing else (needs root)', async () => {
  const cluster = new SoakCluster(mkdtempSync(join(tmpdir(), 'mesozoo-soak-')));
  onTestFinished(async () => {
    await cluster.network.close();
    rmSync(cluster.directory, { recursive: true });
  });
  const damage: Fault = {
    name: 'damage',
    async run({ host }) {
      const { write, run } = cluster.journal.read();
      await sendSignal(host, 'KILL', ['proxy']);
      await host.runOk(`mesozoo zk delete /writes/${write[0]!.name}`);
      cluster.journal.append('run', run[0]!);
      return {};
    },
  };
  const selected = faults.filter(({ name }) => ['kill-cluster', 'flip-log'].includes(name));
  const runner = new Runner(cluster, { minutes: 0, seed: '1', faults: [...selected, damage] });
  expect(await runner.run()).toEqual([
    expect.stringMatching(/^the acknowledged znode .* is lost$/),
    expect.stringMatching(/ran twice$/),
    expect.stringMatching(/proxy .* unexpectedly$/),
  ]);
});
