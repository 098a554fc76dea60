/** The previous release took Podman for Docker, and an upgrade must not end what it started there. */
import { dirname } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { findNatsServer } from '#supervisor/nats/nats-server.ts';
import { IMAGE } from '../../../executors/engine.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '../../../operations/releases/build.ts';
import { packCheckout } from '../../../operations/upgrade/release.ts';
import { ImageHost } from '../host.ts';
import { Account } from './account.ts';

test('a service on Podman keeps running, and can still be updated', async () => {
  const [{ installation }, next] = await Promise.all([
    buildEarlierRelease(PREVIOUS_RELEASE),
    packCheckout(),
  ]);
  const host = await ImageHost.open(false);
  onTestFinished(() => host.close(), 120_000);
  const account = await Account.open(host, 0);
  onTestFinished(() => account.close(), 120_000);
  await account.startPodman(5);
  await account.load(IMAGE);
  // The new home has no nats-server, and the host cannot download one.
  const previous = `PATH=${dirname(findNatsServer()!.path)}:$PATH ${process.execPath} ${installation}/cli/launcher/mesozoo.mjs`;
  const write = (command: string) =>
    account.write({ 'old.json': JSON.stringify({ name: 'old', image: IMAGE, command }) });

  write('sleep 3600');
  await account.shell(`${previous} up --data .mesozoo --detach --no-example --no-link --agents=1 --docker-socket ${account.socket}
    ${previous} service apply old.json`);
  const container = await account.shell('docker ps -q');
  await account.shell(`${previous} upgrade ${next}`);
  expect(await account.shell('mesozoo service status old')).toContain('it runs on Podman');
  expect(await account.shell('mesozoo service apply old.json >log 2>&1; docker ps -q')).toBe(
    container,
  );
  write('sleep 3601');
  expect(await account.shell('mesozoo service apply old.json')).toContain('version 2 is deployed');
}, 1_200_000);
