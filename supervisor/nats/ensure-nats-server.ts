/**
 * A script that finds or installs nats-server and prints its path and version. Exits with 1 if none
 * is available.
 */
import { MesozooError } from '../../protocol/core/errors.ts';
import { ensureNatsServer } from './nats-server.ts';

try {
  const { path, version } = await ensureNatsServer((step) => console.log(`${step} …`));
  console.log(`${path} ${version}`);
} catch (error) {
  if (!(error instanceof MesozooError)) throw error;
  console.error(error.message);
  process.exitCode = 1;
}
