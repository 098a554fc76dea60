/**
 * Every scenario must reproduce the trace in its file. `UPDATE_SCENARIOS=1` rewrites the files;
 * commit only changes that you can explain.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { callWithMutant } from '#simulation/mutants/call.ts';
import { runScenario } from './testing/scenario.ts';

const module = new URL('./testing/scenario.ts', import.meta.url);
const directory = join(import.meta.dirname, 'scenarios');

describe('scenarios', () => {
  test.each(readdirSync(directory).filter((name) => name.endsWith('.txt')))('%s', (name) => {
    const path = join(directory, name);
    const text = readFileSync(path, 'utf8');
    const now = runScenario(text);
    if (process.env.UPDATE_SCENARIOS === '1') writeFileSync(path, now);
    else expect(now).toBe(text);
  });

  test('a leader that continues without promises from the new members decides a slot twice', async () => {
    const text = readFileSync(join(directory, '20-new-members-asked.txt'), 'utf8');
    const run = callWithMutant('new-members-not-asked', module, runScenario, text);
    await expect(run).rejects.toThrow('member 2 decides b in slot 2, which was a');
  });

  test("a leader that counts an observer's vote decides a value that the others never learn", async () => {
    const text = readFileSync(join(directory, '21-observer.txt'), 'utf8');
    const run = callWithMutant('observer-votes', module, runScenario, text);
    await expect(run).rejects.toThrow('decides c in slot 3, which was b');
  });
});
