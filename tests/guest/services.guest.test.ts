/** A reboot stops services in order and with their grace periods, with and without a unit. */
import { expect, test } from 'vitest';
import { useGuest } from './harness/guest.ts';

const guest = useGuest();
const UP = 'mesozoo up --coords 1 --masters 1 --agents 1 --no-example';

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

  await guest.reboot();
  for (const [account, , events] of accounts)
    expect((await guest.run(account, `cat ${events}`)).split('\n'), account).toEqual([
      'web signalled',
      'web saved',
      'db signalled',
      'db saved',
    ]);
  await guest.waitUntil('root', "[ $(mesozoo service ls | grep -c ' healthy ') = 2 ]");
});
