import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { findPostgresDirectory } from '#tests/prerequisites/debian.ts';
import type { LabHost } from '../host.ts';
import { quote, runOk } from '../shell.ts';
import { EXAMPLE, followTutorial, TUTORIAL } from './tutorial.ts';

/** PostgreSQL's server may only be unpacked on this machine. The other programs are installed. */
async function install(host: LabHost): Promise<void> {
  const usr = join(findPostgresDirectory()!, '../../../..');
  for (const name of ['lib', 'share']) {
    const [copy, target] = [`/opt/postgresql-${name}`, `/usr/${name}/postgresql`];
    await runOk(`cp -a ${quote(join(usr, name, 'postgresql'))} ${host.path(copy)}`);
    await host.runOk(`mount -t overlay -o lowerdir=${copy}:${target} overlay ${target}`);
  }
}

test("the tutorial shows the application's whole file, which has at most 60 lines", () => {
  const file = readFileSync(join(EXAMPLE, 'shop.yaml'), 'utf8');
  expect(TUTORIAL).toContain(`\`\`\`yaml\n${file}\`\`\``);
  expect(file.trimEnd().split('\n').length).toBeLessThanOrEqual(60);
});

test('the tutorial runs as written', { timeout: 2_400_000 }, () => followTutorial({ install }));
