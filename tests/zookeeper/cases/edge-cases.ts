/**
 * Edge cases: unusual xids, server-internal opcodes, extreme paths and versions, and features that
 * are off by default.
 */
import { type CaseGroup, type ConformanceCase, caseRoot as t } from '../conformance-case.ts';
import { JuteWriter } from '../wire/jute.ts';
import { createFlags } from '../wire/records.ts';
import {
  addWatch,
  auth,
  checkWatches,
  create,
  createContainer,
  createTtl,
  deleteContainer,
  exists,
  getAcl,
  getAllChildrenNumber,
  getChildren,
  getData,
  getEphemerals,
  ping,
  type Request,
  rawRequest,
  reconfig,
  remove,
  removeWatches,
  setData,
  setWatches,
  sync,
  whoAmI,
} from '../wire/requests.ts';

const x = `${t}/x`;
const withXid = (xid: number, request: Request): Request => ({ ...request, xid });

const sequentialCase = (name: string, ...requests: readonly Request[]): ConformanceCase => ({
  name,
  async run({ a }) {
    for (const request of requests) await a.request(request);
  },
});

/** Client b inspects the tree afterwards, because client a may have been disconnected. */
const disconnectingCase = (name: string, ...requests: readonly Request[]): ConformanceCase => ({
  name,
  async run({ a, b }) {
    await a.request(...requests);
    await b.request<unknown>(exists(x), getChildren(t));
  },
});

const cases: readonly ConformanceCase[] = [
  sequentialCase(
    'xids are echoed unchanged',
    ...[0, -3, 2 ** 31 - 1, -(2 ** 31), 7, 7, 6].map((xid) => withXid(xid, exists(t))),
  ),
  sequentialCase('a create with the ping xid', withXid(-2, create(x)), exists(x)),
  sequentialCase('a ping with another xid', withXid(5, ping()), exists(t)),
  sequentialCase('an auth with another xid', withXid(9, auth('digest', 'ann:secret')), whoAmI()),
  sequentialCase('setWatches with another xid', withXid(9, setWatches(0n, { data: [t] }))),
  disconnectingCase('the error opcode from a client', rawRequest(-1)),
  disconnectingCase('the notification opcode from a client', rawRequest(0)),
  disconnectingCase('deleteContainer of a non-container', create(x), deleteContainer(x)),
  disconnectingCase('deleteContainer without a body', rawRequest(20)),
  disconnectingCase(
    'sasl without a mechanism',
    rawRequest(102, new JuteWriter().buffer(Buffer.from('token')).bytes()),
  ),
  sequentialCase(
    'getEphemerals with an empty prefix or a trailing slash',
    create(x, { flags: createFlags.ephemeral }),
    getEphemerals(''),
    getEphemerals('/t/'),
  ),
  sequentialCase(
    'getAllChildrenNumber of an invalid path',
    getAllChildrenNumber('x'),
    getAllChildrenNumber(`${t}/`),
  ),
  sequentialCase('whoAmI with a body', withXid(3, rawRequest(107, Buffer.from('body'), 'whoAmI'))),
  sequentialCase('sync of an invalid or missing path', sync(''), sync(`${t}/none/at/all`)),
  sequentialCase(
    'getData with a watch flag of 2',
    rawRequest(
      4,
      new JuteWriter()
        .string(t)
        .raw(Buffer.from([2]))
        .bytes(),
    ),
    setData(t, 'y'),
  ),
  sequentialCase(
    'a path with a null character',
    exists('/t/\0', true),
    ...[getData, getChildren, getAcl, sync].map((read) => read('/t/\0')),
    setData('/t/\0', 'y'),
    remove('/t/\0'),
  ),
  sequentialCase('addWatch of an invalid path', addWatch('', 0), addWatch('x', 1)),
  sequentialCase(
    'checkWatches and removeWatches of an invalid path',
    checkWatches('', 3),
    removeWatches('', 3),
  ),
  sequentialCase(
    'setWatches with a future zxid',
    setWatches(2n ** 62n, { data: [t], exist: [`${t}/none`], child: [t] }),
    setData(t, 'y'),
  ),
  sequentialCase('setWatches with a negative zxid', setWatches(-1n, { data: [t], child: [t] })),
  sequentialCase(
    'setWatches of one path twice',
    setWatches(2n ** 62n, { data: [t, t], child: [t] }),
    setData(t, 'y'),
  ),
  sequentialCase(
    'extreme versions',
    create(x),
    setData(x, 'y', 2 ** 31 - 1),
    setData(x, 'y', -(2 ** 31)),
    remove(x, 2 ** 31 - 1),
  ),
];

const defaultCases: readonly ConformanceCase[] = [
  sequentialCase('createTtl with TTLs disabled', createTtl(x, 10_000n), exists(x)),
  sequentialCase(
    'create with a TTL flag, with TTLs disabled',
    create(x, { flags: createFlags.ttl }),
    create(x, { flags: createFlags.sequentialTtl }),
  ),
  sequentialCase(
    'createTtl with other flags, with TTLs disabled',
    createTtl(x, 10_000n, { flags: 0 }),
    exists(x),
  ),
  sequentialCase('createContainer with TTLs disabled', createContainer(x), exists(x)),
  sequentialCase(
    'reconfig when disabled',
    reconfig({ joining: 'server.9=127.0.0.1:1:2;3' }),
    reconfig({}),
    exists(t),
  ),
  sequentialCase('there is no super user by default', auth('digest', 'super:secret'), whoAmI()),
];

export const edgeCases: CaseGroup = { group: 'edge cases', cases };
export const defaultSettingsCases: CaseGroup = {
  group: 'defaults',
  server: 'plain',
  cases: defaultCases,
};
