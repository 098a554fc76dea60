/**
 * multi and multiRead cases: atomicity, visibility of earlier operations to later ones, and how a
 * failed operation is reported.
 */
import { type CaseGroup, type ConformanceCase, caseRoot as t } from '../conformance-case.ts';
import { multi, multiRead } from '../wire/multi.ts';
import { createFlags, openAcl } from '../wire/records.ts';
import {
  check,
  create,
  create2,
  createContainer,
  createTtl,
  exists,
  getChildren,
  getData,
  type Request,
  rawRequest,
  remove,
  setAcl,
  setData,
  sync,
} from '../wire/requests.ts';

/** Runs a multi on a tree with /t/x (version 1, data "b") and /t/p/c, then reads the tree. */
const multiCase = (name: string, ...operations: readonly Request[]): ConformanceCase => ({
  name,
  async run({ a }) {
    await a.request<unknown>(create(`${t}/x`, { data: 'a' }), setData(`${t}/x`, 'b'));
    await a.request(create(`${t}/p`), create(`${t}/p/c`));
    await a.request(multi(...operations));
    await a.request<unknown>(getChildren(t), getData(`${t}/x`), getChildren(`${t}/p`));
  },
});

const multiReadCase = (name: string, ...operations: readonly Request[]): ConformanceCase => ({
  name,
  async run({ a, b }) {
    await b.request(setData(t, null));
    await a.request(multiRead(...operations));
    await b.request(getChildren(t));
  },
});

const cases: readonly ConformanceCase[] = [
  multiCase('empty multi'),
  multiCase('multi of one create', create(`${t}/n`, { data: 'n' })),
  multiCase(
    'multi with every operation type',
    create(`${t}/n1`),
    create2(`${t}/n2`, { data: 'two' }),
    createContainer(`${t}/n3`),
    createTtl(`${t}/n4`, 100_000n),
    check(`${t}/x`, 1),
    setData(`${t}/x`, 'c', 1),
    remove(`${t}/p/c`),
  ),
  multiCase(
    'multi whose later operations depend on earlier ones',
    create(`${t}/n`),
    create(`${t}/n/below`),
    setData(`${t}/n/below`, 'changed', 0),
    check(`${t}/n/below`, 1),
    remove(`${t}/n/below`),
    remove(`${t}/n`),
  ),
  multiCase(
    'multi that fails in its first operation',
    check(`${t}/x`, 7),
    create(`${t}/n`),
    setData(`${t}/x`, 'c'),
  ),
  multiCase(
    'multi that fails in the middle',
    create(`${t}/n`),
    setData(`${t}/x`, 'c'),
    remove(`${t}/none`),
    create(`${t}/m`),
  ),
  multiCase('multi that fails in its last operation', create(`${t}/n`), create(`${t}/x`)),
  multiCase('multi with a check of a missing znode', check(`${t}/none`), create(`${t}/n`)),
  multiCase('multi with a check of any version', check(`${t}/x`, -1), setData(`${t}/x`, 'c')),
  multiCase('multi with a delete of a parent', remove(`${t}/p`)),
  multiCase('multi with a setData of a wrong version', setData(`${t}/x`, 'c', 0)),
  multiCase('multi that creates under a missing parent', create(`${t}/none/n`)),
  multiCase(
    'multi with sequential creates',
    create(`${t}/s-`, { flags: createFlags.sequential }),
    create(`${t}/s-`, { flags: createFlags.sequential }),
    create(`${t}/plain`),
    create(`${t}/s-`, { flags: createFlags.sequential }),
  ),
  multiCase(
    'multi with an ephemeral and a child of it',
    create(`${t}/e`, { flags: createFlags.ephemeral }),
    create(`${t}/e/below`),
  ),
  multiCase('multi with an empty ACL', create(`${t}/n`, { acl: [] }), setData(`${t}/x`, 'c')),
  multiCase('multi with a relative path', create('n'), setData(`${t}/x`, 'c')),
  multiCase('multi with unknown flags', create(`${t}/n`, { flags: 9 })),
  multiCase(
    'multi that deletes and creates again',
    remove(`${t}/x`),
    create(`${t}/x`, { data: 'new' }),
  ),
  multiCase('multi with a setData of a missing znode', setData(`${t}/none`, 'y')),
  multiCase('multi with a delete of a wrong version', remove(`${t}/x`, 7), create(`${t}/n`)),
  multiCase('multi with a create2 of an existing znode', create2(`${t}/x`), create(`${t}/n`)),
  multiCase(
    'multi with a createContainer of an existing znode',
    createContainer(`${t}/x`),
    create(`${t}/n`),
  ),
  multiCase(
    'multi with a createTtl of an existing znode',
    createTtl(`${t}/x`, 5n),
    create(`${t}/n`),
  ),
  multiCase('multi with a createTtl of zero TTL', create(`${t}/n`), createTtl(`${t}/m`, 0n)),
  multiCase(
    'multi with a failing check before an invalid operation',
    create(`${t}/n`),
    check(`${t}/none`),
    create(`${t}/m`, { acl: [{ perms: 31, scheme: 'auth', id: '' }] }),
    createTtl(`${t}/o`, 0n),
  ),
  multiCase(
    'multi with an invalid operation before a failing check',
    create(`${t}/n`),
    create(`${t}/m`, { acl: [{ perms: 31, scheme: 'auth', id: '' }] }),
    check(`${t}/none`),
  ),
  multiCase('multi whose first operation is invalid', createTtl(`${t}/o`, 0n), create(`${t}/n`)),
  multiCase('multi with null data', create(`${t}/n`, { data: null }), setData(`${t}/x`, null)),
  multiCase('multi with a delete of an invalid path', remove('x'), create(`${t}/n`)),
  multiCase('multi with a setData of an invalid path', setData('x', 'y'), create(`${t}/n`)),
  multiCase('multi with a check of an invalid path', check('x'), create(`${t}/n`)),
  multiCase('multi with a read', create(`${t}/n`), getData(`${t}/x`)),
  multiCase('multi with a setACL', create(`${t}/n`), setAcl(`${t}/x`, openAcl)),
  multiCase('multi with a sync', create(`${t}/n`), sync(t)),
  multiCase('multi within a multi', create(`${t}/n`), multi(create(`${t}/m`))),
  multiCase('multi with an operation of unknown type', create(`${t}/n`), rawRequest(99)),
  multiCase(
    'multi with an operation of type -1',
    create(`${t}/n`),
    rawRequest(-1, Buffer.alloc(4)),
  ),
  multiCase('multi with a truncated operation', create(`${t}/n`), rawRequest(2)),
  multiCase('multi with a delete twice', remove(`${t}/x`), remove(`${t}/x`)),
  multiCase(
    'multi that changes one znode twice',
    setData(`${t}/x`, 'c', 1),
    setData(`${t}/x`, 'd', 2),
  ),
  {
    name: 'multi fires the watches of all its operations',
    async run({ a, b }) {
      await a.request(create(`${t}/x`), create(`${t}/p`));
      await b.request<unknown>(getData(`${t}/x`, true), getChildren(t, true));
      await b.request<unknown>(exists(`${t}/n`, true), getChildren(`${t}/p`, true));
      await a.request(
        multi(setData(`${t}/x`, 'b'), create(`${t}/n`), create(`${t}/p/c`), remove(`${t}/x`)),
      );
      await b.waitForEvents(4);
    },
  },
  {
    name: 'multi that failed fires no watch',
    async run({ a, b }) {
      await a.request(create(`${t}/x`));
      await b.request<unknown>(getData(`${t}/x`, true), getChildren(t, true));
      await a.request(multi(setData(`${t}/x`, 'b'), create(`${t}/n`), remove(`${t}/none`)));
    },
  },
  {
    name: 'multiRead of data and children',
    async run({ a }) {
      await a.request<unknown>(
        create(`${t}/x`, { data: 'a' }),
        create(`${t}/x/c`),
        create(`${t}/x/d`),
      );
      await a.request(multiRead(getData(`${t}/x`), getChildren(`${t}/x`), getData(`${t}/x/c`)));
    },
  },
  {
    name: 'multiRead continues after an error',
    async run({ a }) {
      await a.request(create(`${t}/x`, { data: 'a' }));
      await a.request(multiRead(getData(`${t}/none`), getData(`${t}/x`), getChildren(`${t}/none`)));
    },
  },
  {
    name: 'multiRead of an unreadable znode',
    async run({ a }) {
      const mayNotRead = [{ perms: 31 & ~1, scheme: 'world', id: 'anyone' }];
      await a.request(create(`${t}/x`, { data: 'a', acl: mayNotRead }));
      await a.request(
        multiRead(getData(`${t}/x`), getChildren(`${t}/x`), getData(t), getData('x')),
      );
    },
  },
  multiReadCase('multiRead with an exists', getData(t), exists(t)),
  multiReadCase('multiRead with a create', getData(t), create(`${t}/n`)),
  multiReadCase('multiRead with an operation of unknown type', getData(t), rawRequest(99)),
  multiReadCase('multiRead with a truncated operation', getData(t), rawRequest(4)),
  multiReadCase('multiRead of null data', getData(t), getChildren(t)),
  {
    name: 'empty multiRead',
    async run({ a }) {
      await a.request(multiRead());
    },
  },
  {
    name: 'multiRead sets watches',
    async run({ a, b }) {
      await a.request(create(`${t}/x`, { data: 'a' }));
      await b.request(multiRead(getData(`${t}/x`, true), getChildren(`${t}/x`, true)));
      await a.request<unknown>(setData(`${t}/x`, 'b'), create(`${t}/x/c`));
    },
  },
];

export const multiCases: CaseGroup = { group: 'multi', cases };
