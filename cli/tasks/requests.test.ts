/** What a caller learns when a submission fails after an attempt with an unknown outcome. */
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { VirtualWorld } from '#actors/testing/virtual-world.ts';
import { decode } from '#protocol/core/codec.ts';
import { IndefiniteError } from '#protocol/core/errors.ts';
import { createConnection } from '#runtime/nats/client-connection.ts';
import type { Interrupt } from '../core/context.ts';
import { errorToExitCode, formatError } from '../core/exit-codes.ts';
import { submitJob } from './jobs/submit.ts';
import { keptMarkers, submitUnlessInterrupted } from './requests.ts';

const request = { name: 'a', command: 'true', cwdMarker: 'marker' };

/** The master, if there is one, dies when it has received the request. */
async function submit(hasMaster: boolean, interruptAtMs?: number) {
  const world = new VirtualWorld();
  const ports = world.ports('client');
  let key: unknown;
  const master = world.ports('master').transport.subscribe('mz.task.submit', ({ payload }) => {
    key = decode(payload).value.idempotencyKey;
    master.unsubscribe();
  });
  if (!hasMaster) master.unsubscribe();
  world.run(100);
  const onInterrupt = (handler: (signal: Interrupt) => void) => {
    if (interruptAtMs !== undefined) ports.clock.after(interruptAtMs, () => handler('SIGINT'));
    return { stop: () => undefined };
  };
  const connection = createConnection(ports, 'mz', async () => undefined);
  const failure = submitUnlessInterrupted({ connection, onInterrupt }, request).catch(
    (error) => error,
  );
  for (let step = 0; step < 800; step++) {
    world.run(50);
    await setImmediate();
  }
  return { error: await failure, key };
}

test.each([
  ['UNAVAILABLE', undefined, 1],
  ['ABORTED', 1_000, 130],
  ['ABORTED', 5_120, 130],
])('%s is indefinite and has the key (interrupt at %s ms)', async (code, atMs, exitCode) => {
  const { error, key } = await submit(true, atMs);
  expect(error).toMatchObject({ code, definite: false, idempotencyKey: key });
  expect(formatError(error)).toContain(`carried out, with the idempotency key ${key}`);
  expect(errorToExitCode(error)).toBe(exitCode);
});

test('the error is definite if no master has heard any attempt', async () => {
  expect((await submit(false)).error).toMatchObject({ code: 'UNAVAILABLE', definite: true });
  expect(formatError((await submit(false, 120)).error)).toContain('had no effect');
});

test('a job does not claim that no task was submitted', async () => {
  const lost = new IndefiniteError('UNAVAILABLE', 'no responders', { idempotencyKey: 'run/a' });
  const job = { name: 'job', tasks: [{ name: 'a', request, dependsOn: [] }] };
  await expect(submitJob(job, 'run', { submit: () => Promise.reject(lost) })).rejects.toMatchObject(
    {
      message: expect.stringContaining('1 unconfirmed tasks may run'),
      definite: false,
      idempotencyKey: 'run/a',
    },
  );
});

test.each([true, false])('the marker file stays if the task may exist: %s', async (hasMaster) => {
  keptMarkers.clear();
  await submit(hasMaster);
  expect(keptMarkers.has(request.cwdMarker)).toBe(hasMaster);
});
