/** A value in a service file holds, also if it equals the default of tasks. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { openShell } from '../operations/shell.ts';

test('a health check with delaySeconds: 15 does not run while the program starts', async () => {
  const { run, directory } = await openShell();
  const events = join(directory, 'events');
  writeFileSync(
    join(directory, 'slow.yaml'),
    `name: slow
command: sleep 3; echo started >>${events}; exec sleep 900
readinessCheck: { command: "true" }
healthCheck: { command: echo checked >>${events}, delaySeconds: 15 }
`,
  );
  await run('mesozoo up --detach --no-example --no-link --coords 1 --masters 1');
  await run('mesozoo service apply slow.yaml');
  const readEvents = () => readFileSync(events, 'utf8');
  await expect.poll(readEvents, { timeout: 120_000, interval: 500 }).toContain('checked');
  expect(readEvents()).toMatch(/^started\nchecked\n/);
}, 300_000);
