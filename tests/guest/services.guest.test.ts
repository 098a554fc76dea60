/**
 * A reboot stops services in order and with their grace periods, however the cluster was started
 * or left. The cases run in order, with the same clusters.
 */
import { beforeEach, expect, test } from 'vitest';
import { type Account, useGuest } from './harness/guest.ts';

const guest = useGuest();
const UP = 'mesozoo up --coords 1 --masters 1 --agents 1 --no-example';
const IN_ORDER = ['web signalled', 'web saved', 'db signalled', 'db saved'];

beforeEach(({ onTestFailed }) =>
  onTestFailed(async () => {
    const journal = "journalctl -b -1 -o short-monotonic | grep -iE 'mesozoo|user@' | tail -n 80";
    console.log(await guest.tryRun('root', journal));
  }),
);

/** The server lets its worker finish, which would die of a SIGTERM from systemd. */
function buildService(name: string, events: string, dependsOn?: string[]) {
  const worker = `until [ -e stop ]; do sleep 1; done; sleep 4; echo ${name} saved >>${events}`;
  const trap = `echo ${name} signalled >>${events}; touch stop; wait; exit`;
  return {
    name,
    command: `trap '${trap}' TERM; (${worker}) & touch ready; wait`,
    readinessCheck: { command: 'test -e ready' },
    resources: { cpus: 0.1 },
    dependsOn,
  };
}

/** Reboots, and returns the events of root's and anna's services during the shutdown. */
async function reboot(): Promise<string[][]> {
  await guest.reboot();
  const take = async (account: Account) =>
    (await guest.run(account, 'touch events; cat events; rm events')).split('\n');
  return [await take('root'), await take('anna')];
}

function awaitServices(account: Account, count = 2): Promise<string> {
  return guest.waitUntil(account, `[ $(mesozoo service ls | grep -c ' healthy ') = ${count} ]`);
}

test("a reboot lets services save, under root's unit and after anna's up --detach", async () => {
  const accounts = [
    ['root', '--at-boot', '/root/events'],
    ['anna', '--detach --port-offset 100', '/home/anna/events'],
  ] as const;
  for (const [account, options, events] of accounts) {
    await guest.run(account, `${UP} ${options}`);
    for (const service of [buildService('db', events), buildService('web', events, ['db'])])
      await guest.run(account, 'mesozoo service apply -', JSON.stringify(service));
  }
  const scopes = "systemctl --user show -p TimeoutStopUSec --value 'mesozoo-servers-*'";
  expect(await guest.run('anna', scopes)).toBe('30min');

  expect(await reboot()).toEqual([IN_ORDER, IN_ORDER]);
  await awaitServices('root');
});

test("a reboot lets services save after systemctl stop, and under anna's unit", async () => {
  await guest.run('anna', `${UP} --at-boot --port-offset 100`);
  await awaitServices('anna');
  const listUnits = "systemctl list-units --plain --no-legend 'mesozoo-shutdown-*'";
  await guest.run('root', 'systemctl restart mesozoo');
  await guest.waitUntil('root', `mesozoo status && [ -z "$(${listUnits})" ]`);
  await guest.run(
    'root',
    "mesozoo submit -d -n batch --cpus 0.1 -- '[ -e began ] || { touch began; sleep 9999; }'",
  );
  await guest.waitUntil('root', 'ls began');
  await guest.run('root', 'systemctl stop mesozoo; test ! -e events');

  expect(await reboot()).toEqual([IN_ORDER, IN_ORDER]);
  await awaitServices('root');
  await guest.run('root', 'mesozoo wait --timeout 5m batch');
});

test("services save after SIGQUIT, and within the time that anna's user manager gets", async () => {
  await guest.run('root', `mesozoo down --not-at-boot; rm events; ${UP} --detach`);
  await awaitServices('root');
  const supervisor = `$(node -p 'require("./.mesozoo/processes.json").supervisor.pid')`;
  await guest.run('root', `pid=${supervisor}; kill -QUIT $pid; tail --pid $pid -f /dev/null`);
  // Without the limit, db would wait for this dependent until systemd kills both.
  const stuck = {
    ...buildService('stuck', '/dev/null', ['db']),
    command: "trap '' TERM; touch ready; sleep 9999",
    killGraceSeconds: 600,
  };
  await awaitServices('anna');
  await guest.run('anna', 'mesozoo service apply -', JSON.stringify(stuck));
  await guest.run('anna', 'systemctl --user stop mesozoo');

  expect(await reboot()).toEqual([IN_ORDER, IN_ORDER]);
  await guest.waitUntil('anna', "mesozoo service status stuck | grep 'killed after its grace'");
});
