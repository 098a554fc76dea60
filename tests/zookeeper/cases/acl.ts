/** ACL cases: every scheme and permission, how an ACL is stored, and who may see it. */
import { createHash } from 'node:crypto';
import { type Row, type RowGroup, rowRoot as t } from '../row.ts';
import { multi } from '../wire/multi.ts';
import { openAcl, permissions } from '../wire/records.ts';
import {
  auth,
  create,
  exists,
  getAcl,
  getAllChildrenNumber,
  getChildren,
  getChildren2,
  getData,
  type Request,
  remove,
  setAcl,
  setData,
  sync,
  whoAmI,
} from '../wire/requests.ts';

const x = `${t}/x`;
const { all, read, admin } = permissions;
const only = (scheme: string, id: string, perms: number = all) => [{ perms, scheme, id }];

function digestOf(user: string, password: string): string {
  return `${user}:${createHash('sha1').update(`${user}:${password}`).digest('base64')}`;
}
const ann = digestOf('ann', 'secret');

const row = (name: string, ...requests: readonly Request[]): Row => ({
  name,
  async play({ a }) {
    for (const request of requests) await a.ask(request);
  },
});

/** Every operation that could need a permission, on /t/x, which has one child. */
const everyDeed: readonly Request[] = [
  getData(x),
  exists(x),
  getChildren(x),
  getChildren2(x),
  getAcl(x),
  sync(x),
  getAllChildrenNumber(x),
  setData(x, 'changed'),
  create(`${x}/new`),
  remove(`${x}/new`),
  remove(`${x}/c`),
  multi(setData(x, 'changed'), create(`${x}/other`)),
  setAcl(x, only('world', 'anyone', admin)),
];

const underPermission = (name: string, perms: number): Row => ({
  name: `operations allowed by ${name}`,
  async play({ a, b }) {
    await a.ask(create(x, { data: 'x' }), create(`${x}/c`));
    await a.ask(auth('digest', 'ann:secret'));
    await a.ask(setAcl(x, [...only('world', 'anyone', perms), ...only('digest', ann)]));
    for (const deed of everyDeed) await b.ask(deed);
    await a.ask(setAcl(x, openAcl));
  },
});

const rows: readonly Row[] = [
  ...Object.entries(permissions).map(([name, perms]) => underPermission(name, perms)),
  underPermission('no permission', 0),
  underPermission('read and admin', read | admin),
  row('auth with digest', auth('digest', 'ann:secret'), whoAmI()),
  row('auth as two users', auth('digest', 'ann:secret'), auth('digest', 'bob:word'), whoAmI()),
  row(
    'auth as one user twice',
    auth('digest', 'ann:secret'),
    auth('digest', 'ann:secret'),
    whoAmI(),
  ),
  row('auth without a colon', auth('digest', 'ann'), whoAmI()),
  row('auth with ip', auth('ip', ''), whoAmI()),
  row('auth with world', auth('world', 'anyone')),
  row('auth with an unknown scheme', auth('nonsense', 'n')),
  row('auth with an empty scheme', auth('', '')),
  row(
    'an invalid path is reported before an invalid ACL',
    create('/t/x\0', { acl: [] }),
    setAcl('/t/../x', []),
    setAcl(`${t}/none`, []),
  ),
  row('auth as super', auth('digest', 'super:secret'), whoAmI()),
  row('auth as super with a wrong password', auth('digest', 'super:other'), whoAmI()),
  {
    name: 'failed auth closes the connection and drops pipelined requests',
    async play({ a, b }) {
      await a.connect();
      await a.ask<unknown>(auth('nonsense', 'n'), create(x));
      await b.ask(exists(x));
    },
  },
  {
    name: 'super bypasses ACLs',
    async play({ a, b }) {
      await a.ask(create(x, { data: 'x' }), create(`${x}/c`));
      await a.ask(setAcl(x, only('digest', ann, 0)));
      await a.ask(getData(x));
      await b.ask(auth('digest', 'super:secret'));
      for (const deed of everyDeed) await b.ask(deed);
      await b.ask(setAcl(x, openAcl));
    },
  },
  {
    name: 'the auth scheme expands to all identities of the connection',
    async play({ a, b }) {
      await a.ask(auth('digest', 'ann:secret'));
      await a.ask(auth('digest', 'bob:word'));
      await a.ask(create(x, { acl: only('auth', '') }));
      await a.ask(getAcl(x));
      await b.ask<unknown>(getData(x), getAcl(x));
    },
  },
  {
    name: 'the auth scheme with an id',
    async play({ a }) {
      await a.ask(auth('digest', 'ann:secret'));
      await a.ask(create(x, { acl: only('auth', 'somebody else') }));
      await a.ask(getAcl(x));
    },
  },
  {
    name: 'digests are hidden from clients without the admin permission',
    async play({ a, b }) {
      await a.ask(create(x, { acl: [...only('digest', ann), ...only('world', 'anyone', read)] }));
      await a.ask(getAcl(x));
      await b.ask(auth('digest', 'ann:secret'));
      await b.ask(getAcl(x));
    },
  },
  {
    name: 'exists on an unreadable znode sets no watch, whatever its parent allows',
    async play({ a, b }) {
      await a.ask(create(x, { acl: only('digest', ann) }));
      await b.ask<unknown>(exists(x, true), exists(`${x}/none`, true));
      await a.ask(auth('digest', 'ann:secret'));
      await a.ask(setAcl(t, only('digest', ann)), setAcl(x, openAcl));
      await b.ask<unknown>(exists(t), exists(x));
      await a.ask(setData(x, 'changed'));
      await a.ask(setAcl(t, openAcl));
    },
  },
  {
    name: 'a digest ACL requires the matching identity at once',
    async play({ a }) {
      await a.ask(create(x, { data: 'x', acl: only('digest', ann) }));
      await a.ask(getData(x));
      await a.ask(auth('digest', 'ann:wrong'));
      await a.ask(getData(x));
      await a.ask(auth('digest', 'ann:secret'));
      await a.ask(getData(x));
    },
  },
  row('ip ACL for this host', create(x, { data: 'x', acl: only('ip', '127.0.0.1') }), getData(x)),
  row(
    "ip ACL for this host's network",
    create(x, { data: 'x', acl: only('ip', '127.0.0.0/8') }),
    getData(x),
  ),
  row('ip ACL for another host', create(x, { data: 'x', acl: only('ip', '10.0.0.1') }), getData(x)),
  row(
    'ip ACL for another network',
    create(x, { data: 'x', acl: only('ip', '10.0.0.0/8') }),
    getData(x),
  ),
  row(
    'ip ACL for all addresses',
    create(x, { data: 'x', acl: only('ip', '0.0.0.0/0') }),
    getData(x),
  ),
  row('ip ACL with too long a prefix', create(x, { acl: only('ip', '10.0.0.0/33') })),
  row(
    'setACL',
    create(x),
    setAcl(x, only('world', 'anyone', read | admin)),
    getAcl(x),
    setAcl(x, openAcl, 1),
    getAcl(x),
  ),
  row(
    'setACL with a wrong version',
    create(x),
    setAcl(x, openAcl, 1),
    setAcl(x, openAcl, -2),
    exists(x),
  ),
  row('setACL of a missing znode', setAcl(x, openAcl)),
  row('setACL with an empty list', create(x), setAcl(x, []), exists(x)),
  row('setACL with an unknown scheme', create(x), setAcl(x, only('nonsense', 'n'))),
  row('setACL with the auth scheme and no identity', create(x), setAcl(x, only('auth', ''))),
  row('setACL with a duplicate entry', create(x), setAcl(x, [...openAcl, ...openAcl]), getAcl(x)),
  row(
    'ACLs are not inherited',
    create(x, { acl: only('world', 'anyone', all & ~permissions.write) }),
    create(`${x}/c`),
    setData(`${x}/c`, 'y'),
    getAcl(`${x}/c`),
    remove(`${x}/c`),
  ),
];

export const aclRows: RowGroup = { group: 'acl', rows };
