/**
 * `npm run bench -- services`: runs one service on mesozoo, and on Nomad with Traefik, through
 * planned changes and faults. The systems take turns, with a new cluster in each round. The method
 * is in docs/guides/services-and-nomad.md.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { registerInterruptCleanup } from '../../tests/cluster/interrupt-cleanup.ts';
import { requirePrerequisites } from '../../tests/prerequisites/install.ts';
import { median } from '../load/histogram.ts';
import { readOptions } from '../options.ts';
import { formatMedianAndRange, printTable } from '../report.ts';
import { runProgram } from '../tasks/contenders/run-command.ts';
import { startNomad } from './nomad.ts';
import { startOurs } from './ours.ts';
import { firstRelease, type Sample, scenarios, waitUntilSettled } from './scenarios.ts';

const systems = { mesozoo: startOurs, nomad: startNomad };
type System = keyof typeof systems;

const options = readOptions({
  rounds: { type: 'string', default: '3' },
  only: { type: 'string', multiple: true, default: Object.keys(scenarios) },
  system: { type: 'string', multiple: true, default: Object.keys(systems) },
});
const rounds = Number(options.rounds);
const only = options.only.flatMap((names) => names.split(','));
if (
  !(Number.isInteger(rounds) && rounds >= 1) ||
  !only.every((name) => Object.hasOwn(scenarios, name)) ||
  !options.system.every((name) => Object.hasOwn(systems, name))
) {
  console.error(
    `usage: npm run bench -- services [--rounds N] [--only ${Object.keys(scenarios).join()}]`,
    `[--system ${Object.keys(systems).join('|')}]`,
  );
  process.exit(2);
}

await requirePrerequisites('load generators');
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
const removeDirectory = registerInterruptCleanup(async () =>
  rmSync(directory, { recursive: true }),
);
const backendPath = join(directory, 'backend');
const samples: (Sample & { readonly system: System })[] = [];
try {
  const sourcePath = fileURLToPath(new URL('backend.go', import.meta.url));
  await runProgram(['go', 'build', '-o', backendPath, sourcePath], { CGO_ENABLED: '0' });
  for (let round = 1; round <= rounds; round++)
    for (const system of options.system as System[]) {
      console.error(`round ${round} of ${rounds}: ${system}`);
      await runRound(system).catch((error) => {
        console.error(error);
        process.exitCode = 1;
      });
    }
} finally {
  await removeDirectory();
}
printResults();
process.exit();

async function runRound(system: System): Promise<void> {
  const contender = await systems[system](backendPath);
  try {
    await contender.setGreeting('hello');
    assert.ifError(await contender.deploy(firstRelease));
    const state = { release: firstRelease };
    for (const [name, run] of Object.entries(scenarios)) {
      if (!only.includes(name)) continue;
      await waitUntilSettled(contender);
      for (const sample of await run(contender, state)) {
        const { what, value, unit, detail = '' } = sample;
        console.error(`  ${what} ${Number(value.toFixed(2))} ${unit} ${detail}`.trimEnd());
        samples.push({ ...sample, system });
      }
    }
  } finally {
    await contender.stop();
  }
}

function printResults(): void {
  const rows = [...Map.groupBy(samples, ({ what }) => what)].map(([what, group]) => {
    const { unit, target } = group[0]!;
    const listValues = (name: System) =>
      group.filter(({ system }) => system === name).map(({ value }) => value);
    const format = (values: readonly number[]) => {
      if (values.length === 0) return '';
      const text = unit === 'requests' ? values.join(', ') : formatMedianAndRange(values, unit);
      return values.length < rounds ? `${text}; ${values.length} of ${rounds} rounds` : text;
    };
    const [ours, theirs] = [listValues('mesozoo'), listValues('nomad')];
    return [what, format(ours), format(theirs), formatTarget(target, ours, theirs)];
  });
  console.log('\nFailed requests of each round; otherwise the median (range) of the rounds.\n');
  printTable([['what', 'mesozoo', 'Nomad with Traefik', 'target'], ...rows]);
}

function formatTarget(target: Sample['target'], ours: number[], theirs: number[]): string {
  if (target === undefined) return '';
  if (ours.length < rounds || (target !== 'none' && theirs.length < rounds)) return 'not measured';
  const judge = (isReached: boolean) => (isReached ? 'reached' : 'MISSED');
  if (target === 'none') return `none: ${judge(ours.every((value) => value === 0))}`;
  const ratio = median(ours) / median(theirs);
  return 'ratioMax' in target
    ? `at most ${target.ratioMax}×: ${judge(ratio <= target.ratioMax)} (${ratio.toFixed(2)}×)`
    : `at least ${target.ratioMin}×: ${judge(ratio >= target.ratioMin)} (${ratio.toFixed(2)}×)`;
}
