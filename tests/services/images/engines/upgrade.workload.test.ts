/** The previous release took every engine for root's Docker, and an upgrade must not end what it started there. */
import { expect, onTestFinished, test } from 'vitest';
import { ensureNatsServer } from '#supervisor/nats/nats-server.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '../../../operations/releases/build.ts';
import { packCheckout } from '../../../operations/upgrade/release.ts';
import { ImageHost } from '../host.ts';
import { Account, NOBODY } from './account.ts';

test.each(['Podman', "another account's Docker"])(
  'a service on %s keeps running, and can still be updated',
  async (engine) => {
    const isPodman = engine === 'Podman';
    const [{ installation }, next] = await Promise.all([
      buildEarlierRelease(PREVIOUS_RELEASE),
      packCheckout(),
    ]);
    const host = await ImageHost.open(false);
    onTestFinished(() => host.close(), 120_000);
    // The host has no internet, and an installed release does not look in the checkout.
    const nats = await ensureNatsServer(() => undefined);
    await host.check(['cp', nats.path, host.write('bin', {})]);
    const owner = await Account.open(host, isPodman ? 0 : NOBODY);
    onTestFinished(() => owner.close(), 120_000);
    await (isPodman ? owner.startPodman(5) : owner.startDocker());
    await host.build('app:1', ['WORKDIR /tmp']);
    await owner.load('app:1');
    const account = await Account.open(host, 0);
    // The engine mounts the sandboxes.
    await account.shell('chmod 755 .');
    onTestFinished(() => account.close(), 120_000);
    const previous = `${process.execPath} ${installation}/cli/launcher/mesozoo.mjs`;
    // The sandbox of an image's user is closed to another account's engine.
    const runAs = isPodman ? undefined : 'account';
    const write = (command: string) =>
      account.write({
        'old.json': JSON.stringify({ name: 'old', image: 'app:1', command, runAs }),
      });

    write('sleep 3600');
    await account.shell(`${previous} up --data .mesozoo --detach --no-example --no-link --agents=1 --docker-socket ${owner.socket}
    ${previous} service apply old.json`);
    const container = await owner.shell('docker ps -q');
    await account.shell(`${previous} upgrade ${next}`);
    expect(await account.shell('mesozoo service status old; mesozoo doctor || true')).toContain(
      isPodman ? 'it runs on Podman' : `belongs to uid ${NOBODY}`,
    );
    await account.shell('mesozoo service apply old.json');
    expect(await owner.shell('docker ps -q')).toBe(container);
    write('sleep 3601');
    expect(await account.shell('mesozoo service apply old.json')).toContain(
      'version 2 is deployed',
    );
  },
  1_200_000,
);
