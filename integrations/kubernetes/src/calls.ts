/** etcd's unary calls, in the shapes that kube-apiserver sends. */
import type { IRangeRequest, IRequestOp, ITxnRequest } from 'etcd3';
import { createEtcdError, createRefusal, refuseOtherFields } from './errors.ts';
import type { Batch, Sequencer } from './sequencer.ts';
import type { Version } from './store.ts';

/** With this version, the API server relies on progress requests for consistent lists. */
const ETCD_VERSION = '3.6.0';
const REQUEST_BYTES_MAX = 1.5 * 1024 * 1024;
const KEY_BYTES_MAX = 16 * 1024;
const TTL_SECONDS = { min: 2, max: 9_000_000_000 };
const RANGE_FIELDS = 'key range_end limit revision serializable keys_only count_only'.split(' ');

/** The type of a received message: every field is set, and integers and enums are numbers. */
export type Decoded<T> = T extends string ? number : T extends Buffer ? T : DecodedFields<T>;
type DecodedFields<T> = { [Field in keyof T]-?: Decoded<T[Field]> };
type Operation = Partial<Decoded<IRequestOp>>;
const COMPARE_VERSION = 0;
const COMPARE_MOD_REVISION = 2;

export function toKeyValue({ key, entry, put }: Version, keysOnly = false) {
  const { createRevision, version, lease } = put ?? {};
  const fields = { create_revision: createRevision, mod_revision: entry.revision, version, lease };
  return { key: Buffer.from(key, 'latin1'), ...fields, value: keysOnly ? undefined : entry.value };
}

export const createCalls = (sequencer: Sequencer) => ({
  async Range(request: Decoded<IRangeRequest>) {
    refuseOtherFields(request, RANGE_FIELDS);
    if (request.key.length === 0) throw createEtcdError('emptyKey');
    const store = await sequencer.read();
    const revision = request.revision > 0 ? request.revision : store.revision;
    if (revision > store.revision) throw createEtcdError('futureRevision');
    if (revision < store.compaction.upTo) throw createEtcdError('compacted');
    const [start, end] = [request.key.toString('latin1'), request.range_end.toString('latin1')];
    const found = [...store.range(start, end, revision)];
    const limit = request.limit > 0 ? request.limit : found.length;
    const page = request.count_only ? [] : found.slice(0, limit);
    return {
      header: { revision: store.revision },
      kvs: page.map((version) => toKeyValue(version, request.keys_only)),
      more: !request.count_only && found.length > limit,
      count: found.length,
    };
  },

  Txn(request: Decoded<ITxnRequest>) {
    const key = validateTransaction(request);
    return sequencer.submit((batch) => {
      const [current] = batch.store.range(key);
      const { target, mod_revision = 0, version = 0 } = request.compare[0]!;
      const succeeded =
        target === COMPARE_VERSION
          ? version === (current?.put?.version ?? 0)
          : mod_revision === (current?.entry.revision ?? 0);
      const operations = succeeded ? request.success : request.failure;
      const responses = operations.map((operation) => execute(batch, operation, key, current));
      return { header: { revision: batch.revision }, succeeded, responses };
    }, key);
  },

  Compact: ({ revision }: { revision: number }) =>
    sequencer.submit((batch) => {
      if (revision <= batch.store.compaction.upTo) throw createEtcdError('compacted');
      if (revision > batch.revision) throw createEtcdError('futureRevision');
      batch.add({ type: 'compact', upTo: revision });
      return { header: { revision: batch.revision } };
    }),

  LeaseGrant(request: { TTL: number }) {
    refuseOtherFields(request, ['TTL']);
    if (request.TTL > TTL_SECONDS.max) throw createEtcdError('ttlTooLarge');
    const ttlSeconds = Math.max(request.TTL, TTL_SECONDS.min);
    return sequencer.submit((batch) => {
      const lease = batch.add({ type: 'grant', ttlSeconds });
      return { header: { revision: batch.revision }, ID: lease, TTL: ttlSeconds };
    });
  },

  async Status() {
    const store = await sequencer.read();
    const dbSize = store.listVersions().reduce((sum, { entry }) => sum + entry.value.length, 0);
    return { header: { revision: store.revision }, version: ETCD_VERSION, dbSize };
  },
});

/** Returns the transaction's only key. */
function validateTransaction({ compare, success, failure }: Decoded<ITxnRequest>): string {
  if (compare.length !== 1 || success.length > 1 || failure.length > 1)
    throw createRefusal('a Txn other than one comparison with at most one operation per branch');
  const { key, target } = compare[0]!;
  refuseOtherFields(compare[0]!, ['key', 'target', 'version', 'mod_revision']);
  if (target !== COMPARE_VERSION && target !== COMPARE_MOD_REVISION)
    throw createRefusal('a comparison of anything but the version or mod_revision');
  if (key.length === 0) throw createEtcdError('emptyKey');
  if (key.length > KEY_BYTES_MAX) throw createRefusal(`a key of more than ${KEY_BYTES_MAX} bytes`);
  for (const { request_put, request_delete_range, request_range } of [...success, ...failure]) {
    const operation = request_put ?? request_delete_range ?? request_range;
    if (!operation?.key.equals(key)) throw createRefusal('a nested Txn, or one with two keys');
    refuseOtherFields(operation, ['key', 'value', 'lease']);
    if (key.length + (request_put?.value.length ?? 0) >= REQUEST_BYTES_MAX)
      throw createEtcdError('tooLarge');
  }
  return key.toString('latin1');
}

function execute(batch: Batch, operation: Operation, key: string, current: Version | undefined) {
  const count = current === undefined ? 0 : 1;
  if (operation.request_put) {
    const { value, lease } = operation.request_put;
    if (lease !== 0 && !batch.store.leaseDeadlinesMs.has(lease)) throw createEtcdError('noLease');
    const { createRevision = batch.revision + 1, version = 0 } = current?.put ?? {};
    batch.add({ type: 'put', key, createRevision, version: version + 1, lease }, value);
    return { response_put: { header: { revision: batch.revision } } };
  }
  if (operation.request_delete_range) {
    if (current !== undefined) batch.add({ type: 'delete', key });
    return { response_delete_range: { header: { revision: batch.revision }, deleted: count } };
  }
  const kvs = current === undefined ? [] : [toKeyValue(current)];
  return { response_range: { header: { revision: batch.revision }, kvs, count } };
}
