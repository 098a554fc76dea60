/** A short form of `npm run soak`, with added damage that the run must report. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { SoakCluster, sendSignal, waitFor } from './cluster.ts';
import { type Fault, faults } from './faults.ts';
import { Runner } from './runner.ts';

test('a soak run reports a lost znode and order, a repeated attempt and job, and a crash, and nothing else (needs root)', async () => {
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
  const damageOrders: Fault = {
    name: 'damage-orders',
    unaffected: ['order'],
    async run({ host }) {
      // No earlier fault can excuse the job of a new order.
      const { length } = cluster.journal.read().order;
      await waitFor(() => (cluster.journal.read().order.length > length ? [] : ['no new order']));
      const { order } = cluster.journal.read();
      const ship = `update orders set shipped = true where id = '${order[length]!.id}'`;
      await cluster.stack.query(
        host,
        `${ship}; ${ship}; delete from orders where id = '${order[0]!.id}'`,
      );
      return {};
    },
  };
  const selected = faults.filter(({ name }) => ['kill-cluster', 'flip-log'].includes(name));
  const runner = new Runner(cluster, {
    minutes: 0,
    seed: '1',
    faults: [...selected, damage, damageOrders],
  });
  const problems = await runner.run();
  const expected = [
    /^the acknowledged znode .* is lost$/,
    /ran twice$/,
    /proxy .* unexpectedly$/,
    /^the acknowledged order .* is lost$/,
    /shipped more than once$/,
  ];
  expect(problems).toEqual(
    expect.arrayContaining(expected.map((each) => expect.stringMatching(each))),
  );
  expect(problems, problems.join('\n')).toHaveLength(expected.length);
});
