import { expect, test } from 'vitest';
import { createHostFiles, passwdLine } from './testing/host-files.ts';

const STARTER = 1000;
const passwd = (...more: string[]) => ({
  'etc/passwd': [passwdLine('root', 0), passwdLine('me', STARTER), ...more].join(''),
});
const nsswitch = (text: string) => ({ ...passwd(), 'etc/nsswitch.conf': text });
const cgroup = (path: string) => ({ ...passwd(), 'proc/self/cgroup': `0::${path}\n` });
const ADA = 'ada can log in to this host';
const SERVICE = 'the cluster runs as a system service';

test.each<[string, Record<string, string>, string | undefined]>([
  ['the starter and root', passwd(), undefined],
  ['a locked password', { ...passwd(passwdLine('ada', 1001)), 'etc/shadow': 'ada:!:1\n' }, ADA],
  ['an empty shell, which means /bin/sh', passwd(passwdLine('ada', 1001, '')), ADA],
  ['a uid above UID_MAX', passwd(passwdLine('ada', 200_000)), ADA],
  ['no shell', passwd(passwdLine('ada', 1001, '/bin/false')), undefined],
  ['system accounts', passwd(passwdLine('postgres', 999), passwdLine('nobody', 65_534)), undefined],
  ['a lower UID_MIN', { ...passwd(passwdLine('ada', 999)), 'etc/login.defs': 'UID_MIN\t500' }, ADA],
  [
    'a raised UID_MIN',
    { ...passwd(passwdLine('ada', 1001)), 'etc/login.defs': 'UID_MIN 5000' },
    ADA,
  ],
  ['an account of systemd-homed', { ...passwd(), homed: passwdLine('ada', 60_100) }, ADA],
  ['sources that list', nsswitch('passwd: files [SUCCESS=merge] systemd # ldap'), undefined],
  ['sssd', nsswitch('passwd: sss files'), 'the accounts from sss cannot be listed'],
  ['an unknown source', nsswitch(' passwd:files aad'), 'the accounts from aad cannot be listed'],
  ['NIS through compat', passwd('+::::::\n'), 'the accounts from nis cannot be listed'],
  ['no files at all', {}, 'the accounts in /etc/passwd cannot be listed'],
  [
    'a getent that fails',
    { ...passwd(), getent: '#!/bin/sh\nexit 3' },
    'the accounts cannot be listed with "getent passwd"',
  ],
  ['a system unit', cgroup('/system.slice/mesozoo.service'), SERVICE],
  ['a cgroup inside a system unit', cgroup('/mesozoo.slice/other.service/servers'), SERVICE],
  ['a user unit', cgroup('/user.slice/user@1000.service/app.slice/mesozoo.service'), undefined],
  ['a login session', cgroup('/user.slice/user-1000.slice/session-3.scope'), undefined],
])('looks for other people on a host with %s', async (_, files, reason) => {
  expect(await createHostFiles(files).accounts.describeOtherPeople(STARTER)).toBe(reason);
});
