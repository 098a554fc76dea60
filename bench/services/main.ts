/**
 * `npm run bench -- services`: runs one service on mesozoo, and on Nomad with Traefik, through
 * planned changes and faults. The scenarios with open connections compare it with the previous
 * release instead. The systems take turns, with a new cluster in each round. The method is in
 * README.md in this directory.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { registerInterruptCleanup } from '#tests/cluster/interrupt-cleanup.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '#tests/operations/releases/build.ts';
import { requirePrerequisites } from '#tests/prerequisites/install.ts';
import { median } from '../load/histogram.ts';
import { readOptions } from '../options.ts';
import { formatMedianAndRange, printTable } from '../report.ts';
import { runProgram } from '../tasks/contenders/run-command.ts';
import { connectionScenarios } from './connection-scenarios.ts';
import { startNomad } from './nomad.ts';
import { startOurs } from './ours.ts';
import { startRelease } from './release-cluster.ts';
import { firstRelease, type Sample, scenarios, waitUntilSettled } from './scenarios.ts';

const systems = {
  mesozoo: 'mesozoo',
  nomad: 'Nomad with Traefik',
  [PREVIOUS_RELEASE]: `mesozoo ${PREVIOUS_RELEASE}`,
};
type System = keyof typeof systems;
const scenarioNames = [...Object.keys(scenarios), ...Object.keys(connectionScenarios)];

const options = readOptions({
  rounds: { type: 'string', default: '3' },
  only: { type: 'string', multiple: true, default: scenarioNames },
  system: { type: 'string', multiple: true, default: Object.keys(systems) },
});
const rounds = Number(options.rounds);
const { only } = options;
if (
  !(Number.isInteger(rounds) && rounds >= 1) ||
  !only.every((name) => scenarioNames.includes(name)) ||
  !options.system.every((name) => Object.hasOwn(systems, name))
) {
  console.error(
    `usage: npm run bench -- services [--rounds N] [--only ${scenarioNames.join()}]`,
    `[--system ${Object.keys(systems).join('|')}]`,
  );
  process.exit(2);
}

const selectScenarios = <Scenario>(all: Readonly<Record<string, Scenario>>) =>
  Object.entries(all).flatMap(([name, run]) => (only.includes(name) ? [run] : []));
const [besideNomad, besideRelease] = [
  selectScenarios(scenarios),
  selectScenarios(connectionScenarios),
];
if (besideNomad.length > 0) await requirePrerequisites('load generators');
if (only.includes('postgres')) await requirePrerequisites('example stack');
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
const removeDirectory = registerInterruptCleanup(async () =>
  rmSync(directory, { recursive: true }),
);
const backendPath = join(directory, 'backend');
const samples: (Sample & { readonly system: System })[] = [];
try {
  const sourcePath = fileURLToPath(new URL('backend.go', import.meta.url));
  if (besideNomad.length > 0)
    await runProgram(['go', 'build', '-o', backendPath, sourcePath], { CGO_ENABLED: '0' });
  for (let round = 1; round <= rounds; round++)
    for (const system of options.system as System[]) {
      await runRound(round, system).catch((error) => {
        console.error(error);
        process.exitCode = 1;
      });
    }
} finally {
  await removeDirectory();
}
printResults();
process.exit();

async function runRound(round: number, system: System): Promise<void> {
  const parts = [
    ...(system !== PREVIOUS_RELEASE && besideNomad.length > 0 ? [runBesideNomad] : []),
    ...(system !== 'nomad' && besideRelease.length > 0 ? [runBesideRelease] : []),
  ];
  if (parts.length > 0) console.error(`round ${round} of ${rounds}: ${system}`);
  for (const run of parts) await run(system);
}

async function runBesideRelease(system: System): Promise<void> {
  const isCheckout = system === 'mesozoo';
  const cluster = await startRelease(
    isCheckout
      ? join(import.meta.dirname, '../..')
      : (await buildEarlierRelease(PREVIOUS_RELEASE)).installation,
  );
  try {
    for (const run of besideRelease) record(system, await run(cluster, isCheckout));
  } finally {
    await cluster.stop();
  }
}

async function runBesideNomad(system: System): Promise<void> {
  const contender = await (system === 'nomad' ? startNomad : startOurs)(backendPath);
  try {
    await contender.setGreeting('hello');
    assert.ifError(await contender.deploy(firstRelease));
    const state = { release: firstRelease };
    for (const run of besideNomad) {
      await waitUntilSettled(contender);
      record(system, await run(contender, state));
    }
  } finally {
    await contender.stop();
  }
}

function record(system: System, measured: readonly Sample[]): void {
  for (const sample of measured) {
    const { what, value, unit, detail = '' } = sample;
    console.error(`  ${what} ${Number(value.toFixed(2))} ${unit} ${detail}`.trimEnd());
    samples.push({ ...sample, system });
  }
}

function printResults(): void {
  const columns = [...new Set(samples.map(({ system }) => system))];
  const rows = [...Map.groupBy(samples, ({ what }) => what)].map(([what, group]) => {
    const { unit, target } = group[0]!;
    const listValues = (name: System) =>
      group.filter(({ system }) => system === name).map(({ value }) => value);
    const format = (values: readonly number[]) => {
      if (values.length === 0) return '';
      const text = unit === 'requests' ? values.join(', ') : formatMedianAndRange(values, unit);
      return values.length < rounds ? `${text}; ${values.length} of ${rounds} rounds` : text;
    };
    const theirs = [...listValues('nomad'), ...listValues(PREVIOUS_RELEASE)];
    const cells = columns.map((system) => format(listValues(system)));
    return [what, ...cells, formatTarget(target, listValues('mesozoo'), theirs)];
  });
  console.log('\nFailed requests of each round; otherwise the median (range) of the rounds.');
  console.log("A target's ratio is the median of the rounds' ratios.\n");
  printTable([['what', ...columns.map((system) => systems[system]), 'target'], ...rows]);
}

function formatTarget(target: Sample['target'], ours: number[], theirs: number[]): string {
  if (target === undefined) return '';
  if (ours.length < rounds || (target !== 'none' && theirs.length < rounds)) return 'not measured';
  const judge = (isReached: boolean) => (isReached ? 'reached' : 'MISSED');
  if (target === 'none') return `none: ${judge(ours.every((value) => value === 0))}`;
  const ratio = median(ours.map((value, round) => value / theirs[round]!));
  return `at most ${target.ratioMax}×: ${judge(ratio <= target.ratioMax)} (${ratio.toFixed(2)}×)`;
}
