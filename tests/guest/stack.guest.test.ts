/** Reboots a host on which examples/stack/ is working. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, onTestFailed, test } from 'vitest';
import { ensureStackPackages } from '../support/python.ts';
import { useGuest } from './harness/guest.ts';

const guest = useGuest();
const EXAMPLE = join(import.meta.dirname, '../../examples/stack');
const SHOP = 'curl -sf localhost:8710';

test('a reboot lets the running job finish, stops the stores last, and loses no order', async () => {
  onTestFailed(async () => {
    const report = `journalctl -b -1 -u mesozoo -n 40; for name in shop-db shop-queue shop-web shop-worker; do
      mesozoo service status $name; mesozoo service logs --previous $name; done`;
    console.log(await guest.tryRun('root', report));
  });
  for (const name of ['stack.yaml', 'postgres.sh', 'shop.py'])
    await guest.copy('root', join(EXAMPLE, name), name);
  const archive = execFileSync('tar', ['-cC', await ensureStackPackages(), '.'], {
    maxBuffer: 2 ** 28,
  });
  await guest.run('root', 'mkdir /opt/packages; tar -xC /opt/packages', archive);
  await guest.run(
    'root',
    `mesozoo up --at-boot --data /var/lib/mesozoo --no-example --no-link --coords 1 --masters 1 ||
      systemctl is-active mesozoo`,
  );
  await guest.waitUntil('root', 'mesozoo agent ls | grep active');
  await guest.run(
    'root',
    `PASSWORD=secret mesozoo service apply stack.yaml --var ACCOUNT=anna --var PACKAGES=/opt/packages
    mesozoo submit -d --name batch --array 1-1000 --cpus 1 --mem 16 -- sleep 600
    ${SHOP}/orders/before -X PUT`,
  );
  await guest.waitUntil('root', `${SHOP}/orders | grep '"before":true'`);
  // Four of these run when the shutdown begins, and the others wait in Redis.
  await guest.run('root', `for id in 1 2 3 4 5 6; do ${SHOP}/orders/$id?seconds=45 -X PUT; done`);

  await guest.reboot();
  await guest.waitUntil('root', `${SHOP}/orders`);
  const orders = await guest.waitUntil('root', `${SHOP}/orders | grep -v false`);
  expect(Object.keys(JSON.parse(orders))).toEqual(['1', '2', '3', '4', '5', '6', 'before']);
  const log = await guest.run('root', 'mesozoo service logs shop-db');
  expect(log).toContain('database system was shut down at');
  expect(await guest.readJson('root', `${SHOP}/migrations`)).toEqual([1]);
}, 3_600_000);
