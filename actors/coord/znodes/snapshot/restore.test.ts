import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { scaleRuns } from '#tests/long-form.ts';
import type { ZnodeState } from '../model/contract.ts';
import { znodeStates } from '../state-machine.ts';
import { create, Driver } from '../testing/driver.ts';

function restored(state: ZnodeState): ZnodeState {
  const reader = state.snapshot(64 * 1024);
  const chunks: Uint8Array[] = [];
  for (let chunk = reader.next(); chunk !== undefined; chunk = reader.next()) chunks.push(chunk);
  return znodeStates.restore(chunks);
}

test('a path that exceeds the limit only through its sequence suffix is restored', () => {
  const driver = new Driver();
  const path = `/${'é'.repeat(2045)}`;
  driver.open().write(create(path, { sequential: true }));
  expect(restored(driver.state).exists(`${path}0000000000`)).toBeDefined();
});

test('every path that create accepts is restored', async () => {
  const path = fc
    .tuple(
      fc.constantFrom('a', 'é', '語', '1'),
      fc.integer({ min: 4075, max: 4100 }),
      fc.constantFrom('', '.', '..', '/', '-', '1234567890'),
    )
    .map(([one, bytes, end]) => `/${one.repeat(bytes / Buffer.byteLength(one))}${end}`);
  await fc.assert(
    fc.property(path, fc.boolean(), (one, sequential) => {
      const driver = new Driver();
      driver.open().write(create(one, { sequential }));
      expect(restored(driver.state).nodeCount).toBe(driver.state.nodeCount);
    }),
    { numRuns: scaleRuns(300) },
  );
});
