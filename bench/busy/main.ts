/**
 * `npm run bench -- busy [--burners 30] [--seconds 60] [--rounds 1]`: keeps the host busy with
 * programs that only burn cpu time, and submits tasks that depend on one waiting task, each once.
 * Counts changes of leader and requests without an answer. Then, still under the load, it kills the
 * leading master and freezes the next. `MESOZOO_CPU_PRIORITY=0` shows the timeouts alone.
 */
import { spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import type { NatsConnection } from 'nats';
import { treePaths } from '#protocol/znodes/paths.ts';
import { pause, requestJson, startCluster, type TestCluster } from '#tests/cluster/harness.ts';
import { readOptions } from '../options.ts';
import { type Figure, measureRounds, printFigures } from '../report.ts';

const OUTSTANDING = 64;
/** A request without a reply after this long counts as lost. */
const REPLY_TIMEOUT_MS = 20_000;

const options = readOptions({
  burners: { type: 'string', default: String(15 * availableParallelism()) },
  seconds: { type: 'string', default: '60' },
  rounds: { type: 'string', default: '1' },
  json: { type: 'boolean', default: false },
});

printFigures(await measureRounds(Number(options.rounds), measure), options.json);

async function measure(): Promise<Figure[]> {
  const cluster = await startCluster();
  const client = await cluster.client();
  const first = await requestJson(client, 'mz.task.submit', {
    name: 'first',
    command: 'true',
    held: true,
  });
  if (first.error !== undefined) throw new Error(JSON.stringify(first.error));
  const before = countElections(cluster);
  // Each burner is a session, like the programs of different users, and ends with this process.
  const burners = Array.from({ length: Number(options.burners) }, () =>
    spawn('sh', ['-c', 'while kill -0 $PPID; do :; done'], { detached: true, stdio: 'ignore' }),
  );
  try {
    const outcomes = await submitAll(client, {
      name: 'next',
      command: 'true',
      dependsOn: [first.taskId],
    });
    const after = countElections(cluster);
    console.error('load finished', { before, after, ...outcomes });
    const killed = await measureFailover(cluster, client, 'SIGKILL');
    console.error(`killed master replaced after ${killed.toFixed(2)} s`);
    const frozen = await measureFailover(cluster, client, 'SIGSTOP');
    const figure = (what: string, value: number, unit = '', atMost?: number): Figure => ({
      what,
      values: [value],
      unit,
      ...(atMost !== undefined && { goal: { atMost } }),
    });
    return [
      figure('changes of the leading master', after.masters - before.masters, '', 0),
      figure('changes of the leading coord', after.coords - before.coords),
      figure('requests that succeeded', outcomes.succeeded),
      figure('requests that failed', outcomes.failed, '', 0),
      figure('requests without an answer', outcomes.lost, '', 0),
      figure('longest wait for an answer', outcomes.longestMs / 1000, 's'),
      figure('master killed: until the next is elected', killed, 's', 3),
      figure('master frozen: until the next is elected', frozen, 's', 11),
    ];
  } finally {
    for (const burner of burners) burner.kill('SIGKILL');
    await cluster.stop();
  }
}

async function submitAll(client: NatsConnection, request: object) {
  const outcomes = { succeeded: 0, failed: 0, lost: 0, longestMs: 0 };
  const untilMs = performance.now() + Number(options.seconds) * 1000;
  const submitInTurn = async () => {
    while (performance.now() < untilMs) {
      const sentMs = performance.now();
      const outcome = await requestJson(client, 'mz.task.submit', request, REPLY_TIMEOUT_MS).then(
        ({ error }) => (error === undefined ? 'succeeded' : 'failed'),
        ({ code }) => (code === 'TIMEOUT' ? 'lost' : 'failed'),
      );
      outcomes[outcome as 'succeeded' | 'failed' | 'lost'] += 1;
      if (outcome !== 'lost')
        outcomes.longestMs = Math.max(outcomes.longestMs, performance.now() - sentMs);
      if (outcome === 'failed') await pause(500);
    }
  };
  await Promise.all(Array.from({ length: OUTSTANDING }, submitInTurn));
  return outcomes;
}

/** Returns the seconds from the signal to the next election, without the recovery that follows. */
async function measureFailover(
  cluster: TestCluster,
  client: NatsConnection,
  signal: NodeJS.Signals,
): Promise<number> {
  const countCandidates = async () => {
    const reply = await requestJson(client, 'mz.znode.children', { path: treePaths.masters });
    return (reply.children as string[] | undefined)?.length ?? 0;
  };
  while ((await countCandidates()) < 2) await pause(200);
  const leader = await cluster.leadingMaster();
  const before = countElections(cluster).masters;
  const startMs = performance.now();
  cluster.signal(leader, signal);
  while (countElections(cluster).masters === before) await pause(50);
  cluster.signal(leader, 'SIGCONT');
  return (performance.now() - startMs) / 1000;
}

function countElections({ directory }: TestCluster) {
  const logs = join(directory, 'logs');
  const count = (kind: string, pattern: RegExp) =>
    readdirSync(logs)
      .filter((name) => name.startsWith(kind))
      .flatMap((name) => readFileSync(join(logs, name), 'utf8').match(pattern) ?? []).length;
  return { masters: count('master', /"recovering"/g), coords: count('coord', /"role":"leading"/g) };
}
