/** Upgrades the real previous release while it runs in the unit that it has written. */
import { expect, onTestFailed, test } from 'vitest';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { releaseVersion } from '#runtime/process/version.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '../operations/releases/build.ts';
import { packCheckout } from '../operations/upgrade/release.ts';
import { useGuest } from './harness/guest.ts';

const guest = useGuest();
/** On a busy host, the command may stop waiting before the unit is ready. */
const AT_BOOT =
  'mesozoo up --at-boot --no-example --no-link --coords 1 --masters 1 || systemctl is-active mesozoo';
const SERVER = `perl -MIO::Socket::INET -e '
  $server = IO::Socket::INET->new(LocalPort => $ENV{PORT0}, Listen => 9, ReuseAddr => 1);
  while ($client = $server->accept) { 1 while <$client> =~ /\\S/; print $client "HTTP/1.0 200 OK\\r\\n\\r\\n$$"; close $client }'`;

/** As for a user, the command stays the previous one. */
const run = (script: string) => guest.run('root', `PATH=/opt/previous/cli:$PATH; ${script}`);

/** Returns the releases of all servers, the pid of the service, and the task's starts and limit. */
async function observe() {
  const [status, service, starts, limit] = (
    await run(`mesozoo status 2>/dev/null || [ $? = 4 ]; echo @; curl -sS localhost:8000; echo @; wc -l < starts; echo @
      cat /sys/fs/cgroup$(cut -d: -f3 /proc/$(tail -1 starts)/cgroup)/memory.max`)
  ).split('@');
  const releases = [...new Set(status!.match(/(?<= )\d+\.\d+\.\d+(-dev)?(?=\+|$)/gm))];
  return { releases, service: Number(service), starts: Number(starts), limit: Number(limit) };
}

test('the previous release is upgraded, rolled back and finalized in its unit, and the new release boots', async () => {
  onTestFailed(async () =>
    console.log(await run('journalctl -u mesozoo -n 60; tail -n 10 .mesozoo/logs/*')),
  );
  await guest.copy(
    'root',
    (await buildEarlierRelease(PREVIOUS_RELEASE)).packageFile,
    '/opt/previous.tgz',
  );
  await guest.copy('root', await packCheckout(), '/opt/next.tgz');
  const resources = { cpus: 0.1, mem: 32, ports: 1 };
  const service = { name: 'web', command: SERVER, resources, listen: 8000 };
  await guest.run('root', 'cat > web.json', JSON.stringify(service));
  // Without `.mesozoo`, a package that runs as root would keep its data in /var/lib.
  await run('cd; mkdir -p .mesozoo');
  await run(`mkdir /opt/previous; tar -xzf /opt/previous.tgz -C /opt/previous --strip-components=1
    cd /opt/mesozoo; cp -r --parents .mesozoo/bin node_modules/{koffi,@koromix} /opt/previous; cd
    ${AT_BOOT}`);
  await guest.waitUntil('root', `/opt/previous/cli/mesozoo agent ls | grep active`);
  await run(`mesozoo service apply web.json
    mesozoo submit -d --cpus 0.1 --mem 32 --name long -- 'echo $$ >> starts; exec sleep 10000'`);
  await guest.waitUntil('root', 'test -s starts && curl -sf localhost:8000');
  const before = await observe();
  expect(before).toMatchObject({ releases: [PREVIOUS_RELEASE], starts: 1, limit: 32 * 2 ** 20 });
  const upgraded = { ...before, releases: [releaseVersion] };

  await run('mesozoo upgrade /opt/next.tgz --timeout 10m');
  expect(await observe()).toEqual(upgraded);
  await run(
    `mesozoo submit -d --cpus 0.1 --mem 32 --name later -- 'until [ -e gate ]; do sleep 2; done'`,
  );
  await guest.waitUntil('root', 'mesozoo ps later | grep running');

  await run('mesozoo upgrade rollback --timeout 10m');
  expect(await observe()).toEqual(before);
  await run('touch gate; mesozoo wait later; mesozoo submit --cpus 0.1 --mem 32 -- true');
  expect(JSON.parse(await run('mesozoo ps later --json')) as TaskView[]).toMatchObject([
    { attempts: 1 },
  ]);

  await run('mesozoo upgrade /opt/next.tgz --timeout 10m; mesozoo upgrade finalize');
  expect(await observe()).toEqual(upgraded);

  await guest.reboot();
  await guest.waitUntil('root', 'test $(wc -l < starts) = 2 && curl -sf localhost:8000');
  const booted = await observe();
  expect(booted).toEqual({ ...upgraded, starts: 2, service: booted.service });

  // The upgrade leaves the unit as it is, so that a rollback finds its own. This rewrites it.
  await run(AT_BOOT);
  await guest.waitUntil('root', 'mesozoo agent ls | grep active');
  expect(await observe()).toEqual(booted);
}, 3_600_000);
