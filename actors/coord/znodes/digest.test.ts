import { expect, test } from 'vitest';
import { permissions } from '#protocol/znodes/operations.ts';
import { DIGEST_FORMAT } from './digest.ts';
import { create, Driver, remove, set, setAcl } from './testing/driver.ts';

// Snapshots on disk record their digest, and members of different versions compare theirs.
test('the digest of a state is stable within a digest format', () => {
  const driver = new Driver();
  const session = driver.open(1, { clientNumbered: true });
  const readable = [{ permissions: permissions.read, scheme: 'ip', id: '10.0.0.0/8' }];
  const operations = [
    create('/größe', { data: null }),
    create('/größe/語-', { data: 'x'.repeat(131), sequential: true, ephemeral: true }),
    create('/long', { data: 'y'.repeat(2001), ttlMs: 5000 }),
    create('/box', { container: true }),
    create('/gone'),
    set('/box', 'seventeen bytes!!'),
    set('/box', 'eighteen bytes !!!'),
    setAcl('/long', readable),
    remove('/gone'),
  ];
  for (const operation of operations) session.write(operation);
  expect(driver.state.nodeCount).toBe(8);
  expect([DIGEST_FORMAT, driver.state.digest()]).toEqual([1, 'ccf36c5cc2b9e019']);
});
