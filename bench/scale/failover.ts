/**
 * `npm run bench -- failover`: the time from a fault of the leading master to the start of the next
 * task's process, with default settings.
 */
import { pause } from '#tests/cluster/harness.ts';
import { Relay } from '#tests/support/relay.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { type MeasuredCluster, waitFor } from './measured-cluster.ts';
import { compareReleases, releaseOptions } from './releases.ts';

const options = readOptions({
  rounds: { type: 'string', default: '5' },
  /** The rounds of the faults that only the session's timeout reveals. */
  'timeout-rounds': { type: 'string', default: '3' },
  /** Measures only this checkout under Docker Compose, in `timeout-rounds` rounds. Needs root. */
  compose: { type: 'boolean', default: false },
  ...releaseOptions,
});
const timeoutRounds = Number(options['timeout-rounds']);

if (options.compose) {
  const { measureCompose } = await import('./compose-failover.ts');
  printFigures(await measureCompose(timeoutRounds), options.json);
  process.exit(0);
}

await compareReleases(options, async (cluster) => {
  const killed = await repeat(Number(options.rounds), () => measureSignal(cluster, 'SIGKILL'));
  const figures: Figure[] = [{ what: 'kill -9', values: killed, unit: 's' }];
  if (timeoutRounds === 0) return figures;
  const alone = await repeat(timeoutRounds, () => measureUnsupervised(cluster, 'kill'));
  const cutOff = await repeat(timeoutRounds, () => measureUnsupervised(cluster, 'cutOff'));
  const extensions: number[] = [];
  const frozen = await repeat(timeoutRounds, async () => {
    const { masterId } = (await cluster.readState()).leader;
    const seconds = await measureSignal(cluster, 'SIGSTOP');
    extensions.push(cluster.readExtensionSeconds(masterId));
    return seconds;
  });
  return [
    ...figures,
    { what: 'kill -9 without a supervisor', values: alone, unit: 's' },
    { what: 'cut off from NATS', values: cutOff, unit: 's' },
    { what: 'frozen', values: frozen, unit: 's' },
    { what: '  the longest extension that it had asked for', values: extensions, unit: 's' },
  ];
});
process.exit(0);

async function repeat(rounds: number, measure: () => Promise<number>): Promise<number[]> {
  const values: number[] = [];
  while (values.length < rounds) values.push(await measure());
  return values;
}

async function measureSignal(cluster: MeasuredCluster, signal: NodeJS.Signals): Promise<number> {
  await cluster.waitForCandidates(2);
  const pid = await cluster.findLeaderPid();
  try {
    return await measureFault(cluster, () => process.kill(pid, signal));
  } finally {
    // A master that was resumed would extend its session in later rounds, as on a busy host.
    if (signal === 'SIGSTOP') process.kill(pid, 'SIGKILL');
  }
}

/** The leader is a third master, which has no supervisor and reaches NATS through a relay. */
async function measureUnsupervised(
  cluster: MeasuredCluster,
  fault: 'kill' | 'cutOff',
): Promise<number> {
  await cluster.waitForCandidates(2);
  const relay = await Relay.start(Number(new URL(cluster.release.natsUrl).port));
  const id = `alone-${Date.now()}`;
  const master = cluster.startCopy('master-1', 'master-alone', [
    ...['--id', id, '--nats', relay.natsUrl, '--http', 'off'],
    ...['--history', cluster.data.resolve('alone')],
  ]);
  try {
    await cluster.waitForCandidates(3);
    await deposeOlderCandidates(cluster);
    await waitFor(id, async () => (await cluster.readState()).leader.masterId === id);
    await cluster.waitForCandidates(3);
    return await measureFault(cluster, () =>
      fault === 'kill' ? master.kill('SIGKILL') : relay.pauseTraffic(),
    );
  } finally {
    master.kill('SIGKILL');
    relay.close();
  }
}

/** Deletes all znodes of the election but the newest. Their masters join it again. */
async function deposeOlderCandidates(cluster: MeasuredCluster): Promise<void> {
  const auth = [{ scheme: 'digest', auth: `system:${cluster.data.loadSecrets().system}` }];
  const { children } = await cluster.ask<{ children: string[] }>('znode.children', {
    path: '/mesos',
  });
  // A standby notices the deletion only when the candidate before it leaves.
  for (const name of children.sort().slice(0, -1).reverse())
    await cluster.ask('znode.delete', { path: `/mesos/${name}`, auth });
}

/** A task runs just before the fault, so that the whole timeout of the session lies ahead. */
async function measureFault(cluster: MeasuredCluster, fault: () => void): Promise<number> {
  await pause(1000);
  await cluster.measureNextStart(() => undefined);
  return cluster.measureNextStart(fault);
}
