/** Upgrades from the real previous release by a restart, where no supervisor takes orders. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { startNatsServer, testSecrets } from '../../support/nats-server.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '../releases/build.ts';
import { openShell } from '../shell.ts';

const PATIENT = { timeout: 120_000, interval: 500 };

test.each([
  ['--nats', ''],
  // Compose's `maintenance` service has only the variables and the volumes.
  ['Docker Compose', 'export MESOZOO_COMPOSE_VOLUMES=$PWD/volumes;'],
])(
  'a cluster with %s is finalized once the previous release has gone, which then refuses its data',
  async (_, maintenance) => {
    const { installation } = await buildEarlierRelease(PREVIOUS_RELEASE);
    const nats = await startNatsServer();
    onTestFinished(() => nats.stop());
    const { run, fail, env } = await openShell();
    env.MESOZOO_NATS = nats.url;
    for (const [name, secret] of Object.entries({ ...testSecrets, system: 's_system' }))
      env[`MESOZOO_${name.toUpperCase()}_SECRET`] = secret;
    const old = `INSTALLATION=${installation};`;
    const up = `mesozoo up --detach --no-example --no-link --coords 1 --masters 1 --nats ${nats.url}`;
    const finalize = `${maintenance} mesozoo upgrade finalize`;

    // Without `.mesozoo`, a package that runs as root would keep its data in /var/lib.
    await run(`mkdir -p .mesozoo volumes/coord-1; ${old} ${up}`);
    expect(await fail(finalize)).toContain(`coord 1 runs ${PREVIOUS_RELEASE}`);
    // The address is taken from the settings that the previous release has saved.
    await run(`mesozoo down && ${up.replace(/--nats .*/, '')}`);
    expect(await run('mesozoo status')).toContain('the upgrade is not finalized');
    expect(await run(`${maintenance} mesozoo upgrade status`)).toContain(
      `version is ${PREVIOUS_RELEASE}`,
    );
    expect(await fail(`${maintenance} mesozoo upgrade rollback`)).toContain('by hand');
    await run(finalize);
    await expect.poll(() => run('mesozoo status'), PATIENT).not.toContain('not finalized');
    await expect
      .poll(() => run('grep "cluster version" .mesozoo/logs/agent-1.log'), PATIENT)
      .toContain(`"${LATEST_CLUSTER_VERSION}"`);
    await run('mesozoo down');

    if (maintenance === '') {
      expect(await fail(`${old} ${up}`)).toContain('has the cluster version');
      await run('echo only for this test > passphrase');
      await run('mesozoo backup save backup --stale --passphrase-file passphrase');
      expect(
        await fail(
          `${old} mesozoo backup restore backup --passphrase-file passphrase --coords 1 --data restored`,
        ),
      ).toContain('has the cluster version');
      return;
    }
    // A container runs its server without a supervisor.
    const launcher = `"${process.execPath}" ${join(installation, 'cli/launcher/run-server.cjs')}`;
    for (const [kind, options] of [
      ['coord', '--member 1'],
      ['agent', ''],
    ])
      expect(
        await run(
          `${launcher} ${installation}/actors/${kind}/main.ts ${options} --data .mesozoo/${kind}-1 || echo status $?`,
        ),
      ).toMatch(
        new RegExp(`the ${kind}'s data directory has the cluster version .*status 65`, 's'),
      );
  },
  600_000,
);
