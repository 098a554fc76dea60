import { expect, test } from 'vitest';
import type { Ports } from '#actors/ports/actor.ts';
import { createSubscription } from '#actors/testing/subscription.ts';
import { systemRandom } from '../basics/random.ts';
import { createConnection } from './client-connection.ts';

test('notifies once that a reply is late, and keeps waiting', () => {
  const timers: { readonly delayMs: number; readonly run: () => void }[] = [];
  const told: string[] = [];
  const nothing = () => undefined;
  const log = { debug: nothing, info: nothing, warn: nothing, error: nothing, child: () => log };
  const ports: Ports = {
    clock: {
      monotonicMs: () => 0,
      wallMs: () => 0,
      uptimeMs: () => 0,
      after: (delayMs, run) => {
        timers.push({ delayMs, run });
        return { cancel: nothing };
      },
    },
    random: systemRandom,
    log,
    transport: {
      inbox: '_INBOX.test',
      maxPayloadBytes: 1024,
      publish: nothing,
      serve: () => createSubscription(nothing),
      subscribe: () => createSubscription(nothing),
      isConnected: () => true,
      onConnection: nothing,
    },
  };
  const connection = createConnection(
    ports,
    'mz',
    async () => undefined,
    (text) => told.push(text),
  );
  void connection.call('task.list', {});
  void connection.call('task.get', { taskId: 'a' });
  expect(told).toEqual([]);
  for (const { run } of timers.filter(({ delayMs }) => delayMs === 2_000)) run();
  expect(told).toEqual(['no answer yet on mz.task.list; still trying']);
});
