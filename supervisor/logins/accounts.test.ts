import { expect, test } from 'vitest';
import { createHostFiles, passwdLine } from './testing/host-files.ts';

const STARTER = 1000;
const passwd = (...more: string[]) => ({
  'etc/passwd': [passwdLine('root', 0), passwdLine('me', STARTER), ...more].join(''),
});
const shadow = (ada: string) => ({ 'etc/shadow': `root:$y$a:1\nme:$y$b:1\nada:${ada}:1\n` });
const ada = passwdLine('ada', 1001);
const ADA = 'ada can log in to this host';

test.each<[string, Record<string, string>, string | undefined]>([
  ['the starter and root', { ...passwd(), ...shadow('!') }, undefined],
  ['a password', { ...passwd(ada), ...shadow('$y$c') }, ADA],
  ['an empty password', { ...passwd(ada), ...shadow('') }, ADA],
  ['a locked password, as in cloud images', { ...passwd(ada), ...shadow('!$y$c') }, undefined],
  ['a key', { ...passwd(ada), ...shadow('*'), 'home/ada/.ssh/authorized_keys': 'ssh-' }, ADA],
  ['no key', { ...passwd(ada), ...shadow('*'), 'home/ada/.ssh/authorized_keys': '' }, undefined],
  ['no shell', { ...passwd(passwdLine('ada', 1001, '/bin/false')), ...shadow('$y$c') }, undefined],
  ['a service', { ...passwd(passwdLine('ada', 999)), ...shadow('$y$c') }, undefined],
  [
    'another range',
    { ...passwd(passwdLine('ada', 999)), ...shadow('$y$c'), 'etc/login.defs': 'UID_MIN\t500\n' },
    ADA,
  ],
  [
    'an unreadable shadow file',
    passwd(ada),
    'ada may be able to log in to this host (only root can check)',
  ],
  [
    'a directory service',
    { ...passwd(), 'etc/nsswitch.conf': 'passwd: files ldap\n' },
    'accounts from ldap can log in to this host',
  ],
  [
    'a directory service that is not running',
    { ...passwd(), 'etc/nsswitch.conf': 'passwd: sss # ldap' },
    undefined,
  ],
  ['no files at all', {}, undefined],
])('finds other accounts that can log in, with %s', (_, files, who) => {
  expect(createHostFiles(files).accounts.describeOtherLogins(STARTER)).toBe(who);
});
