/**
 * `npm run bench -- coord --against zookeeper` runs the same loads, in ZooKeeper's protocol,
 * against three coords and three ZooKeeper servers. All run on this host and sync every write.
 * `--against` takes a list, which may also name the previous release or another checkout's directory.
 *
 * All ensembles run throughout. They are warmed up, and then measured in turn, load by load, so that
 * changes in the host's speed affect all. A load starts when all are idle, so work that a server
 * defers until then (a snapshot) is charged to none. With `--rest-seconds`, each load runs twice:
 * after its ensemble has been idle for that long, and then warm.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { PREVIOUS_RELEASE } from '#tests/operations/releases/build.ts';
import { requirePrerequisites } from '#tests/prerequisites/install.ts';
import { checkOut } from '../checkout.ts';
import { readOptions } from '../options.ts';
import { Comparisons, printComparisons } from './comparison.ts';
import type { Contender } from './contenders/contender.ts';
import { startOurs, useExternalServers } from './contenders/ours.ts';
import { startZookeeper } from './contenders/zookeeper.ts';
import { LISTING, measureListing } from './listing.ts';
import { isLoadName, type LoadName, loads } from './load/loads.ts';
import { measureFailover, measureLoad, measureMemory, waitUntilIdle, warmUp } from './round.ts';

const allNames = [...Object.keys(loads), LISTING];
const values = readOptions({
  against: { type: 'string' },
  servers: { type: 'string' },
  rounds: { type: 'string', default: '3' },
  seconds: { type: 'string', default: '5' },
  'warm-up': { type: 'string', default: '5' },
  'rest-seconds': { type: 'string', default: '0' },
  loads: { type: 'string', default: allNames.join(',') },
  'no-failover': { type: 'boolean', default: false },
  json: { type: 'boolean', default: false },
});
const rounds = Number(values.rounds);
const seconds = Number(values.seconds);
const warmUpSeconds = Number(values['warm-up']);
const restMs = 1000 * Number(values['rest-seconds']);
const names = values.loads.split(',').filter((name) => name !== '');
const chosen = names.filter(isLoadName);
const servers = values.servers?.split(',').map((address) => {
  const colon = address.lastIndexOf(':');
  return { host: address.slice(0, colon), port: Number(address.slice(colon + 1)) };
});
const wellFormed =
  [rounds, seconds, warmUpSeconds].every((count) => Number.isInteger(count) && count >= 1) &&
  restMs >= 0 &&
  names.every((name) => allNames.includes(name)) &&
  (servers ?? []).every(({ host, port }) => host !== '' && port >= 1 && port <= 65_535);
if (!wellFormed) {
  console.error(
    `usage: npm run bench -- coord [--against zookeeper,${PREVIOUS_RELEASE},DIRECTORY] [--servers host:port,…] [--rounds N] [--seconds N] [--warm-up SECONDS] [--rest-seconds N] [--no-failover] [--json] [--loads ${allNames.join(',')}]`,
  );
  process.exit(2);
}

if (chosen.some((name) => loads[name].client === 'java')) await requirePrerequisites('Maven');

const given = servers && useExternalServers(servers);
const ours = given?.name ?? 'ours';
const contenders: Contender[] = [];
const comparisons = new Comparisons();
const idleSinceMs = new Map<Contender, number>();
const releaseDirectory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));

function optionsFor(contender: Contender, progress: string) {
  return {
    seconds,
    figure: (...[figure, value]: [Parameters<typeof comparisons.add>[1], number]) =>
      comparisons.add(contender.name, figure, value),
    progress: (line: string) => console.error(`${progress}, ${contender.name}: ${line}`),
  };
}

try {
  for (const name of values.against?.split(',') ?? []) contenders.push(await startPeer(name));
  contenders.push(given ?? (await startOurs()));
  for (const contender of contenders) {
    await warmUp(contender, chosen, warmUpSeconds);
    idleSinceMs.set(contender, performance.now());
  }
  for (let round = 1; round <= rounds; round++)
    for (const name of chosen)
      for (const contender of contenders) await measureRound(contender, name, round);
  for (const contender of contenders) measureMemory(contender, optionsFor(contender, ''));
  for (let round = 1; round <= rounds && names.includes(LISTING); round++)
    for (const contender of contenders)
      await measureListing(
        contender,
        () => waitUntilIdle(contenders),
        optionsFor(contender, `round ${round} of ${rounds}`),
      );
  for (let round = 1; round <= rounds && !values['no-failover']; round++)
    for (const contender of contenders)
      if (contender !== given)
        await measureFailover(contender, optionsFor(contender, `round ${round} of ${rounds}`));
} finally {
  for (const contender of contenders) await contender.stop();
  rmSync(releaseDirectory, { recursive: true, force: true });
}
if (values.json)
  console.log(
    JSON.stringify(
      comparisons.all.map((row) => ({ ...row, values: Object.fromEntries(row.values) })),
    ),
  );
else printComparisons(comparisons.all, ours);
process.exit(0);

async function measureRound(contender: Contender, name: LoadName, round: number): Promise<void> {
  const options = optionsFor(contender, `round ${round} of ${rounds}`);
  const measure = async (figure: typeof options.figure) => {
    await waitUntilIdle(contenders);
    return measureLoad(contender, name, round, { ...options, figure });
  };
  await sleep(Math.max(0, idleSinceMs.get(contender)! + restMs - performance.now()));
  const restedRate = restMs > 0 ? await measure(() => undefined) : undefined;
  const warmRate = await measure(options.figure);
  idleSinceMs.set(contender, performance.now());
  if (restedRate !== undefined)
    options.figure(
      { what: `${loads[name].title}: rested ÷ warm`, unit: '' },
      restedRate / warmRate,
    );
}

async function startPeer(name: string): Promise<Contender> {
  if (name === 'zookeeper') return startZookeeper();
  const directory =
    name === PREVIOUS_RELEASE ? (await checkOut(releaseDirectory, name)).directory : name;
  const file = pathToFileURL(resolve(directory, 'bench/coord/contenders/ours.ts'));
  const { startOurs: start } = (await import(file.href)) as { startOurs: typeof startOurs };
  return { ...(await start()), name };
}
