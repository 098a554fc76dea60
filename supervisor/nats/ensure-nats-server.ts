/**
 * A script that finds or installs nats-server and prints its path and version. With `--current`, it
 * replaces an outdated one with the makers' release. Exits with 1 if none is available.
 */
import { parseArgs } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';
import { ensureCurrentNatsServer, ensureNatsServer } from './nats-server.ts';

const { values } = parseArgs({ options: { current: { type: 'boolean' } } });
try {
  const ensure = values.current ? ensureCurrentNatsServer : ensureNatsServer;
  const { path, version } = await ensure((step) => console.log(`${step} …`));
  console.log(`${path} ${version}`);
} catch (error) {
  if (!(error instanceof MesozooError)) throw error;
  console.error(error.message);
  process.exitCode = 1;
}
