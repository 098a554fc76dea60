/** ACL cases: every scheme and permission, how an ACL is stored, and who may see it. */
import { createHash } from 'node:crypto';
import { type CaseGroup, type ConformanceCase, caseRoot as t } from '../conformance-case.ts';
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
const singleAcl = (scheme: string, id: string, perms: number = all) => [{ perms, scheme, id }];

function computeDigest(user: string, password: string): string {
  return `${user}:${createHash('sha1').update(`${user}:${password}`).digest('base64')}`;
}
const ann = computeDigest('ann', 'secret');

const sequentialCase = (name: string, ...requests: readonly Request[]): ConformanceCase => ({
  name,
  async run({ a }) {
    for (const request of requests) await a.request(request);
  },
});

/** Every operation that could need a permission, on /t/x, which has one child. */
const allOperations: readonly Request[] = [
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
  setAcl(x, singleAcl('world', 'anyone', admin)),
];

const permissionCase = (name: string, perms: number): ConformanceCase => ({
  name: `operations allowed by ${name}`,
  async run({ a, b }) {
    await a.request(create(x, { data: 'x' }), create(`${x}/c`));
    await a.request(auth('digest', 'ann:secret'));
    await a.request(
      setAcl(x, [...singleAcl('world', 'anyone', perms), ...singleAcl('digest', ann)]),
    );
    for (const operation of allOperations) await b.request(operation);
    await a.request(setAcl(x, openAcl));
  },
});

const cases: readonly ConformanceCase[] = [
  ...Object.entries(permissions).map(([name, perms]) => permissionCase(name, perms)),
  permissionCase('no permission', 0),
  permissionCase('read and admin', read | admin),
  sequentialCase('auth with digest', auth('digest', 'ann:secret'), whoAmI()),
  sequentialCase(
    'auth as two users',
    auth('digest', 'ann:secret'),
    auth('digest', 'bob:word'),
    whoAmI(),
  ),
  sequentialCase(
    'auth as one user twice',
    auth('digest', 'ann:secret'),
    auth('digest', 'ann:secret'),
    whoAmI(),
  ),
  sequentialCase('auth without a colon', auth('digest', 'ann'), whoAmI()),
  sequentialCase('auth with ip', auth('ip', ''), whoAmI()),
  sequentialCase('auth with world', auth('world', 'anyone')),
  sequentialCase('auth with an unknown scheme', auth('nonsense', 'n')),
  sequentialCase('auth with an empty scheme', auth('', '')),
  sequentialCase(
    'an invalid path is reported before an invalid ACL',
    create('/t/x\0', { acl: [] }),
    setAcl('/t/../x', []),
    setAcl(`${t}/none`, []),
  ),
  sequentialCase('auth as super', auth('digest', 'super:secret'), whoAmI()),
  sequentialCase('auth as super with a wrong password', auth('digest', 'super:other'), whoAmI()),
  {
    name: 'failed auth closes the connection and drops pipelined requests',
    async run({ a, b }) {
      await a.connect();
      await a.request<unknown>(auth('nonsense', 'n'), create(x));
      await b.request(exists(x));
    },
  },
  {
    name: 'super bypasses ACLs',
    async run({ a, b }) {
      await a.request(create(x, { data: 'x' }), create(`${x}/c`));
      await a.request(setAcl(x, singleAcl('digest', ann, 0)));
      await a.request(getData(x));
      await b.request(auth('digest', 'super:secret'));
      for (const operation of allOperations) await b.request(operation);
      await b.request(setAcl(x, openAcl));
    },
  },
  {
    name: 'the auth scheme expands to all identities of the connection',
    async run({ a, b }) {
      await a.request(auth('digest', 'ann:secret'));
      await a.request(auth('digest', 'bob:word'));
      await a.request(create(x, { acl: singleAcl('auth', '') }));
      await a.request(getAcl(x));
      await b.request<unknown>(getData(x), getAcl(x));
    },
  },
  {
    name: 'the auth scheme with an id',
    async run({ a }) {
      await a.request(auth('digest', 'ann:secret'));
      await a.request(create(x, { acl: singleAcl('auth', 'somebody else') }));
      await a.request(getAcl(x));
    },
  },
  {
    name: 'digests are hidden from clients without the admin permission',
    async run({ a, b }) {
      await a.request(
        create(x, { acl: [...singleAcl('digest', ann), ...singleAcl('world', 'anyone', read)] }),
      );
      await a.request(getAcl(x));
      await b.request(auth('digest', 'ann:secret'));
      await b.request(getAcl(x));
    },
  },
  {
    name: 'exists on an unreadable znode sets no watch, whatever its parent allows',
    async run({ a, b }) {
      await a.request(create(x, { acl: singleAcl('digest', ann) }));
      await b.request<unknown>(exists(x, true), exists(`${x}/none`, true));
      await a.request(auth('digest', 'ann:secret'));
      await a.request(setAcl(t, singleAcl('digest', ann)), setAcl(x, openAcl));
      await b.request<unknown>(exists(t), exists(x));
      await a.request(setData(x, 'changed'));
      await a.request(setAcl(t, openAcl));
    },
  },
  {
    name: 'a digest ACL requires the matching identity at once',
    async run({ a }) {
      await a.request(create(x, { data: 'x', acl: singleAcl('digest', ann) }));
      await a.request(getData(x));
      await a.request(auth('digest', 'ann:wrong'));
      await a.request(getData(x));
      await a.request(auth('digest', 'ann:secret'));
      await a.request(getData(x));
    },
  },
  sequentialCase(
    'ip ACL for this host',
    create(x, { data: 'x', acl: singleAcl('ip', '127.0.0.1') }),
    getData(x),
  ),
  sequentialCase(
    "ip ACL for this host's network",
    create(x, { data: 'x', acl: singleAcl('ip', '127.0.0.0/8') }),
    getData(x),
  ),
  sequentialCase(
    'ip ACL for another host',
    create(x, { data: 'x', acl: singleAcl('ip', '10.0.0.1') }),
    getData(x),
  ),
  sequentialCase(
    'ip ACL for another network',
    create(x, { data: 'x', acl: singleAcl('ip', '10.0.0.0/8') }),
    getData(x),
  ),
  sequentialCase(
    'ip ACL for all addresses',
    create(x, { data: 'x', acl: singleAcl('ip', '0.0.0.0/0') }),
    getData(x),
  ),
  sequentialCase(
    'ip ACL with too long a prefix',
    create(x, { acl: singleAcl('ip', '10.0.0.0/33') }),
  ),
  sequentialCase(
    'setACL',
    create(x),
    setAcl(x, singleAcl('world', 'anyone', read | admin)),
    getAcl(x),
    setAcl(x, openAcl, 1),
    getAcl(x),
  ),
  sequentialCase(
    'setACL with a wrong version',
    create(x),
    setAcl(x, openAcl, 1),
    setAcl(x, openAcl, -2),
    exists(x),
  ),
  sequentialCase('setACL of a missing znode', setAcl(x, openAcl)),
  sequentialCase('setACL with an empty list', create(x), setAcl(x, []), exists(x)),
  sequentialCase('setACL with an unknown scheme', create(x), setAcl(x, singleAcl('nonsense', 'n'))),
  sequentialCase(
    'setACL with the auth scheme and no identity',
    create(x),
    setAcl(x, singleAcl('auth', '')),
  ),
  sequentialCase(
    'setACL with a duplicate entry',
    create(x),
    setAcl(x, [...openAcl, ...openAcl]),
    getAcl(x),
  ),
  sequentialCase(
    'ACLs are not inherited',
    create(x, { acl: singleAcl('world', 'anyone', all & ~permissions.write) }),
    create(`${x}/c`),
    setData(`${x}/c`, 'y'),
    getAcl(`${x}/c`),
    remove(`${x}/c`),
  ),
];

export const aclCases: CaseGroup = { group: 'acl', cases };
