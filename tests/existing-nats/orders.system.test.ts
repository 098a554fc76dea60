/** examples/orders, installed as a project of its own. */
import { execFile } from 'node:child_process';
import { cpSync, renameSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { packClient } from '../../scripts/library/pack.ts';
import { latestNats } from '../hosts/latest-nats.ts';
import { reservePortOffset } from '../support/nats-server.ts';
import { installPackage } from '../support/npm.ts';
import { createDirectory } from './deployment.ts';

const root = resolve(import.meta.dirname, '../..');

test('1,000 orders get their results, although a master, a NATS node and the application are killed', async () => {
  const project = createDirectory();
  const filter = (path: string) => !/(node_modules|package-lock\.json)$/.test(path);
  cpSync(join(root, 'examples/orders'), project, { recursive: true, filter });
  renameSync(await packClient(project), join(project, 'mesozoo-client.tgz'));
  await installPackage(project);
  const env = {
    ...process.env,
    XDG_CONFIG_HOME: project,
    PATH: [join(root, 'cli'), dirname(latestNats.path), process.env.PATH].join(':'),
    PORT_OFFSET: String(await reservePortOffset(3, [4222, 5050, 5150, 5250, 6222, 8222])),
  };
  const options = { cwd: project, env, timeout: 400_000 };
  const { stdout } = await promisify(execFile)(process.execPath, ['demo/main.js'], options);
  expect(stdout.match(/(?<=^\d{3} results: killed ).*/gm), stdout).toEqual([
    'the leading master',
    "the application's NATS node",
    'the application',
  ]);
  expect(stdout).toContain('1000 results, 0 failed, 125125000 cents in all');
}, 600_000);
