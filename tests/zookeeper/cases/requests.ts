/** Cases for each request type: its successful reply, and each of its errors. */
import { type Row, type RowGroup, rowRoot as t } from '../row.ts';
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
const row = (name: string, ...requests: readonly Request[]): Row => ({
  name,
  async play({ a }) {
    for (const request of requests) await a.ask(request);
  },
});
const { ephemeral, sequential, ephemeralSequential, sequentialTtl, container, ttl } = createFlags;
const x = `${t}/x`;
const longest = 'x'.repeat(1000);
const openTo = (scheme: string, id: string, perms = 31) => [{ perms, scheme, id }];

const creations: readonly Row[] = [
  row('create', create(x, { data: 'x' }), getData(x), exists(t)),
  row('create without data', create(x, { data: null }), getData(x)),
  row('create with empty data', create(x, { data: '' }), getData(x)),
  row('create of an existing znode', create(x), create(x)),
  row('create under a missing parent', create(`${t}/none/x`)),
  row('create with an empty ACL', create(x, { acl: [] })),
  row('create with a null ACL', create(x, { acl: null })),
  row('create with an ACL of an unknown scheme', create(x, { acl: openTo('nonsense', 'n') })),
  row('create with a world ACL that is not anyone', create(x, { acl: openTo('world', 'someone') })),
  row('create with an auth ACL and no identity', create(x, { acl: openTo('auth', '') })),
  row('create with an invalid ip ACL', create(x, { acl: openTo('ip', 'nowhere') })),
  row('create with an invalid digest ACL', create(x, { acl: openTo('digest', 'nocolon') })),
  row(
    'create with no permissions at all',
    create(x, { acl: openTo('world', 'anyone', 0) }),
    getData(x),
  ),
  row(
    'create with unknown permission bits',
    create(x, { acl: openTo('world', 'anyone', 0xff) }),
    getAcl(x),
  ),
  row(
    'create with an ACL entry twice',
    create(x, { acl: [...openTo('world', 'anyone'), ...openTo('world', 'anyone')] }),
    getAcl(x),
  ),
  row('create with every kind of invalid path', ...wrongPaths().map((path) => create(path))),
  row('create with unknown flags', create(x, { flags: 7 }), create(x, { flags: -1 }), exists(x)),
  row('create with a container flag', create(x, { flags: container }), exists(x)),
  row('create with a TTL flag', create(x, { flags: ttl })),
  row('create2', create2(x, { data: 'x' }), create2(x), create2(`${t}/none/x`)),
  row(
    'create2 ephemeral',
    create2(x, { flags: ephemeral }),
    exists(x),
    create(`${x}/c`),
    exists(t),
  ),
  row(
    'create2 sequential',
    create2(`${x}-`, { flags: sequential }),
    create2(`${t}/`, { flags: sequential }),
  ),
  row(
    'sequence numbers count every creation',
    create(`${t}/s-`, { flags: sequential }),
    create(x),
    remove(x),
    create(`${t}/s-`, { flags: ephemeralSequential }),
    create(x),
    create(`${t}/r-`, { flags: sequential }),
    getChildren2(t),
  ),
  row(
    'a failed create uses no sequence number',
    create(x),
    create(x),
    create(`${t}/s-`, { flags: sequential }),
  ),
  row('sequential create under a missing parent', create(`${t}/none/s-`, { flags: sequential })),
  row(
    'createContainer',
    createContainer(x, { data: 'x' }),
    createContainer(x),
    create(`${x}/c`),
    exists(x),
  ),
  row(
    'createContainer with other flags',
    createContainer(x, { flags: 0 }),
    exists(x),
    createContainer(`${t}/y`, { flags: ephemeral }),
    exists(`${t}/y`),
  ),
  row('createTtl', createTtl(x, 10_000n, { data: 'x' }), createTtl(x, 10_000n), exists(x)),
  row(
    'createTtl sequential',
    createTtl(`${x}-`, 1n << 30n, { flags: sequentialTtl }),
    getChildren(t),
  ),
  row(
    'createTtl with an invalid TTL',
    createTtl(x, 0n),
    createTtl(x, -1n),
    createTtl(x, 1n << 40n),
  ),
  row('createTtl with the maximum TTL', createTtl(x, (1n << 40n) - 1n), exists(x)),
  row('createTtl with other flags', createTtl(x, 10_000n, { flags: 0 }), exists(x)),
  row(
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

function wrongPaths(): readonly (string | null)[] {
  return [
    ...['', 'x', `${t}/`, `${t}//x`, `${t}/./x`, `${t}/../x`, `${t}/.`, `${t}/..`, `${t}/a\0b`],
    ...[`${t}/a\u0001b`, `${t}/a\u007fb`, `${t}/\ud7ff`, `${t}/\uf8ff`, '/', '//'],
  ];
}

const deletions: readonly Row[] = [
  row('delete', create(x), remove(x), exists(x), exists(t)),
  row('delete with the right version', create(x), setData(x, '1'), remove(x, 1)),
  row('delete with a wrong version', create(x), remove(x, 1), remove(x, -2), exists(x)),
  row('delete of a missing znode', remove(x), remove(`${t}/none/x`)),
  row('delete of a parent', create(x), create(`${x}/c`), remove(x)),
  row(
    'delete of system znodes',
    remove('/'),
    remove('/zookeeper'),
    remove('/zookeeper/quota'),
    remove('/zookeeper/config'),
  ),
  row('delete of an invalid path', remove(''), remove('x'), remove(`${t}/`)),
  row('deleteContainer by a client', createContainer(x), deleteContainer(x), exists(x)),
];

const changesOfData: readonly Row[] = [
  row('setData', create(x, { data: 'x' }), setData(x, 'y'), getData(x)),
  row(
    'setData with the right version',
    create(x),
    setData(x, '1', 0),
    setData(x, '2', 1),
    getData(x),
  ),
  row(
    'setData with a wrong version',
    create(x),
    setData(x, '1', 1),
    setData(x, '1', -2),
    getData(x),
  ),
  row(
    'setData with null and empty data',
    create(x, { data: 'x' }),
    setData(x, null),
    getData(x),
    setData(x, ''),
    getData(x),
  ),
  row('setData of a missing znode', setData(x, 'y')),
  row('setData of an invalid path', setData('', 'y'), setData('x', 'y')),
  row('setData with non-ASCII text', create(x), setData(x, 'äöü€😀'), getData(x)),
  row('setData with long text', create(x), setData(x, longest), getData(x)),
];

const reads: readonly Row[] = [
  row('exists', exists(x), create(x), exists(x), exists('x')),
  row('getData', getData(x), create(x, { data: 'x' }), getData(x), getData('x'), getData(`${x}/`)),
  row(
    'getChildren',
    getChildren(x),
    create(x),
    getChildren(x),
    create(`${x}/d`),
    create(`${x}/c`),
    getChildren(x),
    getChildren('x'),
  ),
  row(
    'getChildren2',
    getChildren2(x),
    create(x),
    getChildren2(x),
    create(`${x}/d`),
    create(`${x}/c`),
    getChildren2(x),
  ),
  row(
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
  row(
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
    async play({ a, b }) {
      await a.ask(create(`${t}/e`, { flags: ephemeral }));
      await b.ask(create(`${t}/f`, { flags: ephemeral }));
      await a.ask(getEphemerals(t));
      await b.ask(getEphemerals('/'));
    },
  },
  row('sync', sync(t), sync('/'), sync(`${t}/none`), sync('x')),
  row('whoAmI without auth', whoAmI()),
  row(
    'getACL',
    getAcl(x),
    create(x),
    getAcl(x),
    setAcl(x, openTo('world', 'anyone', 31)),
    getAcl(x),
  ),
];

export const requestRows: RowGroup = {
  group: 'requests',
  rows: [...creations, ...deletions, ...changesOfData, ...reads],
};
