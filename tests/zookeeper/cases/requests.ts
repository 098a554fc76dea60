/** Cases for each request type: its successful reply, and each of its errors. */
import { type CaseGroup, type ConformanceCase, caseRoot as t } from '../conformance-case.ts';
import { createFlags } from '../wire/records.ts';
import {
  create,
  create2,
  createContainer,
  createTtl,
  deleteContainer,
  exists,
  getAcl,
  getAllChildrenNumber,
  getChildren,
  getChildren2,
  getData,
  getEphemerals,
  type Request,
  remove,
  setAcl,
  setData,
  sync,
  whoAmI,
} from '../wire/requests.ts';

/** Sends the requests one at a time, waiting for each reply. */
const sequentialCase = (name: string, ...requests: readonly Request[]): ConformanceCase => ({
  name,
  async run({ a }) {
    for (const request of requests) await a.request(request);
  },
});
const { ephemeral, sequential, ephemeralSequential, sequentialTtl, container, ttl } = createFlags;
const x = `${t}/x`;
const longest = 'x'.repeat(1000);
const singleAcl = (scheme: string, id: string, perms = 31) => [{ perms, scheme, id }];

const creations: readonly ConformanceCase[] = [
  sequentialCase('create', create(x, { data: 'x' }), getData(x), exists(t)),
  sequentialCase('create without data', create(x, { data: null }), getData(x)),
  sequentialCase('create with empty data', create(x, { data: '' }), getData(x)),
  sequentialCase('create of an existing znode', create(x), create(x)),
  sequentialCase('create under a missing parent', create(`${t}/none/x`)),
  sequentialCase('create with an empty ACL', create(x, { acl: [] })),
  sequentialCase('create with a null ACL', create(x, { acl: null })),
  sequentialCase(
    'create with an ACL of an unknown scheme',
    create(x, { acl: singleAcl('nonsense', 'n') }),
  ),
  sequentialCase(
    'create with a world ACL that is not anyone',
    create(x, { acl: singleAcl('world', 'someone') }),
  ),
  sequentialCase(
    'create with an auth ACL and no identity',
    create(x, { acl: singleAcl('auth', '') }),
  ),
  sequentialCase('create with an invalid ip ACL', create(x, { acl: singleAcl('ip', 'nowhere') })),
  sequentialCase(
    'create with an invalid digest ACL',
    create(x, { acl: singleAcl('digest', 'nocolon') }),
  ),
  sequentialCase(
    'create with no permissions at all',
    create(x, { acl: singleAcl('world', 'anyone', 0) }),
    getData(x),
  ),
  sequentialCase(
    'create with unknown permission bits',
    create(x, { acl: singleAcl('world', 'anyone', 0xff) }),
    getAcl(x),
  ),
  sequentialCase(
    'create with an ACL entry twice',
    create(x, { acl: [...singleAcl('world', 'anyone'), ...singleAcl('world', 'anyone')] }),
    getAcl(x),
  ),
  sequentialCase(
    'create with every kind of invalid path',
    ...listInvalidPaths().map((path) => create(path)),
  ),
  sequentialCase(
    'create with unknown flags',
    create(x, { flags: 7 }),
    create(x, { flags: -1 }),
    exists(x),
  ),
  sequentialCase('create with a container flag', create(x, { flags: container }), exists(x)),
  sequentialCase('create with a TTL flag', create(x, { flags: ttl })),
  sequentialCase('create2', create2(x, { data: 'x' }), create2(x), create2(`${t}/none/x`)),
  sequentialCase(
    'create2 ephemeral',
    create2(x, { flags: ephemeral }),
    exists(x),
    create(`${x}/c`),
    exists(t),
  ),
  sequentialCase(
    'create2 sequential',
    create2(`${x}-`, { flags: sequential }),
    create2(`${t}/`, { flags: sequential }),
  ),
  sequentialCase(
    'sequence numbers count every creation',
    create(`${t}/s-`, { flags: sequential }),
    create(x),
    remove(x),
    create(`${t}/s-`, { flags: ephemeralSequential }),
    create(x),
    create(`${t}/r-`, { flags: sequential }),
    getChildren2(t),
  ),
  sequentialCase(
    'a failed create uses no sequence number',
    create(x),
    create(x),
    create(`${t}/s-`, { flags: sequential }),
  ),
  sequentialCase(
    'sequential create under a missing parent',
    create(`${t}/none/s-`, { flags: sequential }),
  ),
  sequentialCase(
    'createContainer',
    createContainer(x, { data: 'x' }),
    createContainer(x),
    create(`${x}/c`),
    exists(x),
  ),
  sequentialCase(
    'createContainer with other flags',
    createContainer(x, { flags: 0 }),
    exists(x),
    createContainer(`${t}/y`, { flags: ephemeral }),
    exists(`${t}/y`),
  ),
  sequentialCase(
    'createTtl',
    createTtl(x, 10_000n, { data: 'x' }),
    createTtl(x, 10_000n),
    exists(x),
  ),
  sequentialCase(
    'createTtl sequential',
    createTtl(`${x}-`, 1n << 30n, { flags: sequentialTtl }),
    getChildren(t),
  ),
  sequentialCase(
    'createTtl with an invalid TTL',
    createTtl(x, 0n),
    createTtl(x, -1n),
    createTtl(x, 1n << 40n),
  ),
  sequentialCase('createTtl with the maximum TTL', createTtl(x, (1n << 40n) - 1n), exists(x)),
  sequentialCase('createTtl with other flags', createTtl(x, 10_000n, { flags: 0 }), exists(x)),
  sequentialCase(
    'a stat counts children, versions and bytes',
    create(x, { data: 'four' }),
    create(`${x}/c`),
    create(`${x}/d`),
    remove(`${x}/c`),
    setData(x, 'longer'),
    setData(x, null),
    exists(x),
  ),
];

function listInvalidPaths(): readonly (string | null)[] {
  return [
    ...['', 'x', `${t}/`, `${t}//x`, `${t}/./x`, `${t}/../x`, `${t}/.`, `${t}/..`, `${t}/a\0b`],
    ...[`${t}/a\u0001b`, `${t}/a\u007fb`, `${t}/\ud7ff`, `${t}/\uf8ff`, '/', '//'],
  ];
}

const deletions: readonly ConformanceCase[] = [
  sequentialCase('delete', create(x), remove(x), exists(x), exists(t)),
  sequentialCase('delete with the right version', create(x), setData(x, '1'), remove(x, 1)),
  sequentialCase('delete with a wrong version', create(x), remove(x, 1), remove(x, -2), exists(x)),
  sequentialCase('delete of a missing znode', remove(x), remove(`${t}/none/x`)),
  sequentialCase('delete of a parent', create(x), create(`${x}/c`), remove(x)),
  sequentialCase(
    'delete of system znodes',
    remove('/'),
    remove('/zookeeper'),
    remove('/zookeeper/quota'),
    remove('/zookeeper/config'),
  ),
  sequentialCase('delete of an invalid path', remove(''), remove('x'), remove(`${t}/`)),
  sequentialCase('deleteContainer by a client', createContainer(x), deleteContainer(x), exists(x)),
];

const updates: readonly ConformanceCase[] = [
  sequentialCase('setData', create(x, { data: 'x' }), setData(x, 'y'), getData(x)),
  sequentialCase(
    'setData with the right version',
    create(x),
    setData(x, '1', 0),
    setData(x, '2', 1),
    getData(x),
  ),
  sequentialCase(
    'setData with a wrong version',
    create(x),
    setData(x, '1', 1),
    setData(x, '1', -2),
    getData(x),
  ),
  sequentialCase(
    'setData with null and empty data',
    create(x, { data: 'x' }),
    setData(x, null),
    getData(x),
    setData(x, ''),
    getData(x),
  ),
  sequentialCase('setData of a missing znode', setData(x, 'y')),
  sequentialCase('setData of an invalid path', setData('', 'y'), setData('x', 'y')),
  sequentialCase('setData with non-ASCII text', create(x), setData(x, 'äöü€😀'), getData(x)),
  sequentialCase('setData with long text', create(x), setData(x, longest), getData(x)),
];

const reads: readonly ConformanceCase[] = [
  sequentialCase('exists', exists(x), create(x), exists(x), exists('x')),
  sequentialCase(
    'getData',
    getData(x),
    create(x, { data: 'x' }),
    getData(x),
    getData('x'),
    getData(`${x}/`),
  ),
  sequentialCase(
    'getChildren',
    getChildren(x),
    create(x),
    getChildren(x),
    create(`${x}/d`),
    create(`${x}/c`),
    getChildren(x),
    getChildren('x'),
  ),
  sequentialCase(
    'getChildren2',
    getChildren2(x),
    create(x),
    getChildren2(x),
    create(`${x}/d`),
    create(`${x}/c`),
    getChildren2(x),
  ),
  sequentialCase(
    'getAllChildrenNumber',
    getAllChildrenNumber(x),
    create(x),
    getAllChildrenNumber(x),
    create(`${x}/c`),
    create(`${x}/c/d`),
    create(`${x}c`),
    getAllChildrenNumber(x),
    getAllChildrenNumber(t),
  ),
  sequentialCase(
    'getEphemerals',
    getEphemerals(t),
    create(x),
    create(`${x}/e`, { flags: ephemeral }),
    create(`${t}/f`, { flags: ephemeral }),
    getEphemerals(t),
    getEphemerals(x),
    getEphemerals('/'),
    getEphemerals(`${t}/none`),
  ),
  {
    name: "getEphemerals lists only the session's own znodes",
    async run({ a, b }) {
      await a.request(create(`${t}/e`, { flags: ephemeral }));
      await b.request(create(`${t}/f`, { flags: ephemeral }));
      await a.request(getEphemerals(t));
      await b.request(getEphemerals('/'));
    },
  },
  sequentialCase('sync', sync(t), sync('/'), sync(`${t}/none`), sync('x')),
  sequentialCase('whoAmI without auth', whoAmI()),
  sequentialCase(
    'getACL',
    getAcl(x),
    create(x),
    getAcl(x),
    setAcl(x, singleAcl('world', 'anyone', 31)),
    getAcl(x),
  ),
];

export const requestCases: CaseGroup = {
  group: 'requests',
  cases: [...creations, ...deletions, ...updates, ...reads],
};
