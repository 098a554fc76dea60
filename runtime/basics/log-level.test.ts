import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { VirtualWorld } from '#actors/testing/virtual-world.ts';
import { encode } from '#protocol/core/codec.ts';
import { createLogger } from './log.ts';
import { serveLogLevel } from './log-level.ts';

it('the addressed process logs more for a limited time, also in child loggers', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-log-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'log');
  const log = createLogger({ level: 'warn', file, fields: {} });
  const child = log.child({ part: 'one' }).child({ more: 1 });
  const world = new VirtualWorld();
  const { clock, transport } = world.ports('agent-1');
  serveLogLevel({ transport, clock, log, cluster: 'mz', kind: 'agent', process: 'agent-1' });
  const requests = [
    { level: 'debug', process: 'agent-2' },
    { level: 'loud' },
    { level: 'debug', process: 'agent', durationSeconds: 1.5 },
    { level: 'debug', process: 'agent-1', durationSeconds: 2.5 },
    {},
    {},
    { level: 'debug' },
    { level: 'reset' },
  ];
  for (const [second, request] of requests.entries()) {
    transport.publish('mz.log.level', encode(request, 'json'));
    world.run(1000);
    child.debug(`second ${second}`);
  }
  await expect
    .poll(() => readFileSync(file, 'utf8').match(/(?<=second )\d/g))
    .toEqual(['2', '3', '4', '6']);
});
