/**
 * Setup step of `npm test`: installs the ZooKeeper clients and Kerberos, or prints why their tests
 * will be skipped.
 */

import { ensureKerberos, kerberosMissing } from '../kerberos/programs.ts';
import { ensureThirdPartyClients, thirdPartyClientsMissing } from './third-party-clients.ts';

try {
  const progress = (message: string) => console.log(`${message} …`);
  const present = await ensureThirdPartyClients(progress);
  console.log(
    present
      ? "ZooKeeper's Java and C clients, Curator, kazoo and Patroni"
      : thirdPartyClientsMissing,
  );
  console.log((await ensureKerberos(progress)) ? 'Kerberos' : kerberosMissing);
} catch (error) {
  console.error((error as Error).message);
  process.exitCode = 1;
}
