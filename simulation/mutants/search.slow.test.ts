/** Tests the search with real child processes. `npm run mutants` measures the whole catalog. */
import { spawnSync } from 'node:child_process';
import { expect, onTestFinished, test } from 'vitest';
import { readCommands } from '#tests/support/readme.ts';
import { getMutant } from './catalog.ts';
import type { Mutant } from './core/mutant.ts';
import { search } from './search.ts';
import { ENDLESS_LOOP, SeedRunner } from './seed-runner.ts';

function startRunner(mutant?: Mutant): SeedRunner {
  const runner = new SeedRunner(mutant);
  onTestFinished(() => runner.stop());
  return runner;
}

const searchFor = (mutant: Mutant) =>
  search(mutant, { from: 1, budgetCpuSeconds: 120 }, startRunner(mutant), startRunner());

function insertCode(code: string, file = 'simulation/run.ts', find = 'simulation.run();'): Mutant {
  return { name: 'test', description: '', edits: [{ file, find, replace: `${code} ${find}` }] };
}

// Most seeds find these, so a change that shifts the seeds does not matter.
test.each(['event-after-answer', 'resource-freed-twice'])('%s is found', async (name) => {
  const { found, cpuSeconds } = await searchFor(getMutant(name));
  expect(found).toBeDefined();
  expect(cpuSeconds).toBeGreaterThan(0);
});

test("the README's command replays the same failure each time", () => {
  const [command] = readCommands('npm run mutants');
  const cwd = new URL('../..', import.meta.url);
  const replay = () => spawnSync(command!, { shell: true, cwd, encoding: 'utf8' });
  const { status, stdout } = replay();
  expect(status).toBe(1);
  expect(stdout).toMatch(/^session-order: .* applied after write/m);
  expect(replay().stdout).toBe(stdout);
});

test.each([
  ['SyntaxError', insertCode('(')],
  ['ReferenceError', insertCode('undeclared();')],
  ['does not load', insertCode('', 'package.json', '"workspaces"')],
])('a broken mutant is an error and no find: %s', async (message, mutant) => {
  await expect(searchFor(mutant)).rejects.toThrow(message);
});

test('an endless loop is stopped', async () => {
  const runner = startRunner(insertCode('for (;;);'));
  const { failure } = await runner.run({ seed: 1, profile: 'quorum' }, 4);
  expect(failure?.checker).toBe(ENDLESS_LOOP);
});
