import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { silentLog as log } from '#actors/testing/silent-log.ts';
import { ContainerCheckpoint } from './checkpoint.ts';
import { Container } from './container.ts';
import { Engine } from './engine.ts';
import { ContainerInventory } from './inventory.ts';
import { KeptContainers } from './kept-containers.ts';

test('a container whose relay ends in a shutdown is lost, without a word from the engine', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-container-'));
  const engine = new Engine(join(directory, 'stopped.sock'));
  const inventory = new ContainerInventory(
    engine,
    'agent',
    new KeptContainers('/nonexistent'),
    log,
  );
  onTestFinished(() => {
    inventory.close();
    rmSync(directory, { recursive: true });
  });
  const deps = { engine, inventory, log, engineOutageMs: -1, closed: new AbortController().signal };
  const relayEnd = { kind: 'exited', exitCode: 0, atMs: 5, duringShutdown: true } as const;
  const relay = {
    ended: Promise.resolve(relayEnd),
    kill: () => undefined,
    noteSignal: () => undefined,
  };
  const checkpoint = new ContainerCheckpoint(directory);

  const lost = { kind: 'vanished', duringShutdown: true, atMs: 5 };
  expect(await new Container(deps, 'c', checkpoint, relay).ended).toEqual(lost);
  expect(checkpoint.read('end')).toEqual(lost);
});
