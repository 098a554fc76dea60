/**
 * `npm run chaos -- --figures`: measures the start and failover times, and compares
 * their medians with the targets.
 */
import { median } from '#bench/load/histogram.ts';
import { ContainerCluster } from './compose/cluster.ts';
import { measureUp } from './compose/up.ts';
import { readFaults } from './faults/table.ts';
import { formatRound } from './report/summary.ts';
import { runFaults } from './runner/run.ts';

interface Figure {
  readonly description: string;
  readonly seconds: readonly number[];
  readonly targetSeconds: number;
}

/** Prints the figures. Returns exit code 1 if a target is missed or a round has a violation. */
export async function measureFigures(rounds: number): Promise<number> {
  const upSeconds: number[] = [];
  for (let round = 1; round <= rounds; round += 1) {
    upSeconds.push(await measureUp());
    console.log(`docker compose up: ${upSeconds.at(-1)?.toFixed(1)} s`);
  }
  const cluster = await ContainerCluster.start();
  const { rounds: results, abortReason } = await runFaults({
    cluster,
    seed: 'figures',
    signal: new AbortController().signal,
    faults: Array.from({ length: rounds }, () => readFaults('coord-killed,master-killed')).flat(),
    onRoundStart: () => undefined,
    onRoundEnd: (result) => console.log(formatRound(result)),
  });
  await cluster.stop();
  const selectRounds = (fault: string) => results.filter((round) => round.fault === fault);
  const figures: Figure[] = [
    {
      description: 'docker compose up to ready, images present',
      seconds: upSeconds,
      targetSeconds: 15,
    },
    {
      description: 'leading coord killed: longest time without a successful write',
      seconds: selectRounds('coord-killed').map(({ withoutWriteMs }) => withoutWriteMs / 1000),
      targetSeconds: 1,
    },
    {
      description: 'leading master killed: longest time without a launch',
      seconds: selectRounds('master-killed').map(({ withoutStartMs }) => withoutStartMs / 1000),
      targetSeconds: 3,
    },
  ];
  console.log();
  for (const { description, seconds, targetSeconds } of figures) {
    const all = seconds.map((each) => each.toFixed(1)).join(' ');
    console.log(
      `${description}: median ${median(seconds).toFixed(2)} s, at most ${targetSeconds} s (${all})`,
    );
  }
  const hasFailed =
    abortReason !== undefined || results.some(({ violations }) => violations.length > 0);
  const isMissed = figures.some(
    ({ seconds, targetSeconds }) => !(median(seconds) <= targetSeconds),
  );
  return hasFailed || isMissed ? 1 : 0;
}
