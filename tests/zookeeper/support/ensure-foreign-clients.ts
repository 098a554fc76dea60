/**
 * Setup step of `npm test`: installs the ZooKeeper clients and Kerberos, or prints why their tests
 * will be skipped.
 */

import { ensureKerberos, kerberosMissing } from '../kerberos/programs.ts';
import { ensureForeignClients, foreignClientsMissing } from './foreign-clients.ts';

try {
  const progress = (what: string) => console.log(`${what} …`);
  const present = await ensureForeignClients(progress);
  console.log(
    present ? "ZooKeeper's Java and C clients, Curator, kazoo and Patroni" : foreignClientsMissing,
  );
  console.log((await ensureKerberos(progress)) ? 'Kerberos' : kerberosMissing);
} catch (error) {
  console.error((error as Error).message);
  process.exitCode = 1;
}
