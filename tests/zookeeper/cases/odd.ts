/**
 * Edge cases: unusual xids, server-internal opcodes, extreme paths and versions, and features that
 * are off by default.
 */
import { type Row, type RowGroup, rowRoot as t } from '../row.ts';
import { JuteWriter } from '../wire/jute.ts';
import { createFlags } from '../wire/records.ts';
import {
  addWatch,
  auth,
  bare,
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
  reconfig,
  remove,
  removeWatches,
  setData,
  setWatches,
  sync,
  whoAmI,
} from '../wire/requests.ts';

const x = `${t}/x`;
const under = (xid: number, request: Request): Request => ({ ...request, xid });

const row = (name: string, ...requests: readonly Request[]): Row => ({
  name,
  async play({ a }) {
    for (const request of requests) await a.ask(request);
  },
});

/** Client b inspects the tree afterwards, because client a may have been disconnected. */
const alone = (name: string, ...requests: readonly Request[]): Row => ({
  name,
  async play({ a, b }) {
    await a.ask(...requests);
    await b.ask<unknown>(exists(x), getChildren(t));
  },
});

const rows: readonly Row[] = [
  row(
    'xids are echoed unchanged',
    ...[0, -3, 2 ** 31 - 1, -(2 ** 31), 7, 7, 6].map((xid) => under(xid, exists(t))),
  ),
  row('a create with the ping xid', under(-2, create(x)), exists(x)),
  row('a ping with another xid', under(5, ping()), exists(t)),
  row('an auth with another xid', under(9, auth('digest', 'ann:secret')), whoAmI()),
  row('setWatches with another xid', under(9, setWatches(0n, { data: [t] }))),
  alone('the error opcode from a client', bare(-1)),
  alone('the notification opcode from a client', bare(0)),
  alone('deleteContainer of a non-container', create(x), deleteContainer(x)),
  alone('deleteContainer without a body', bare(20)),
  alone(
    'sasl without a mechanism',
    bare(102, new JuteWriter().buffer(Buffer.from('token')).bytes()),
  ),
  row(
    'getEphemerals with an empty prefix or a trailing slash',
    create(x, { flags: createFlags.ephemeral }),
    getEphemerals(''),
    getEphemerals('/t/'),
  ),
  row(
    'getAllChildrenNumber of an invalid path',
    getAllChildrenNumber('x'),
    getAllChildrenNumber(`${t}/`),
  ),
  row('whoAmI with a body', under(3, bare(107, Buffer.from('body'), 'whoAmI'))),
  row('sync of an invalid or missing path', sync(''), sync(`${t}/none/at/all`)),
  row(
    'getData with a watch flag of 2',
    bare(
      4,
      new JuteWriter()
        .string(t)
        .raw(Buffer.from([2]))
        .bytes(),
    ),
    setData(t, 'y'),
  ),
  row(
    'a path with a null character',
    exists('/t/\0', true),
    ...[getData, getChildren, getAcl, sync].map((read) => read('/t/\0')),
    setData('/t/\0', 'y'),
    remove('/t/\0'),
  ),
  row('addWatch of an invalid path', addWatch('', 0), addWatch('x', 1)),
  row(
    'checkWatches and removeWatches of an invalid path',
    checkWatches('', 3),
    removeWatches('', 3),
  ),
  row(
    'setWatches with a future zxid',
    setWatches(2n ** 62n, { data: [t], exist: [`${t}/none`], child: [t] }),
    setData(t, 'y'),
  ),
  row('setWatches with a negative zxid', setWatches(-1n, { data: [t], child: [t] })),
  row(
    'setWatches of one path twice',
    setWatches(2n ** 62n, { data: [t, t], child: [t] }),
    setData(t, 'y'),
  ),
  row(
    'extreme versions',
    create(x),
    setData(x, 'y', 2 ** 31 - 1),
    setData(x, 'y', -(2 ** 31)),
    remove(x, 2 ** 31 - 1),
  ),
];

const plain: readonly Row[] = [
  row('createTtl with TTLs disabled', createTtl(x, 10_000n), exists(x)),
  row(
    'create with a TTL flag, with TTLs disabled',
    create(x, { flags: createFlags.ttl }),
    create(x, { flags: createFlags.sequentialTtl }),
  ),
  row(
    'createTtl with other flags, with TTLs disabled',
    createTtl(x, 10_000n, { flags: 0 }),
    exists(x),
  ),
  row('createContainer with TTLs disabled', createContainer(x), exists(x)),
  row(
    'reconfig when disabled',
    reconfig({ joining: 'server.9=127.0.0.1:1:2;3' }),
    reconfig({}),
    exists(t),
  ),
  row('there is no super user by default', auth('digest', 'super:secret'), whoAmI()),
];

export const oddRows: RowGroup = { group: 'edge cases', rows };
export const plainRows: RowGroup = { group: 'defaults', server: 'plain', rows: plain };
