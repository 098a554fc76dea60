/**
 * Checks a session's writes against the log. The log must hold exactly the writes that the client
 * sent, each once and in the order of the requests, and each reply must be the model's result. Only
 * a write without a definite reply may be either present or absent.
 */
import { isDeepStrictEqual } from 'node:util';
import { toModelData } from '#actors/coord/znodes/testing/naive-tree.ts';
import type { WriteOperation } from '#protocol/znodes/operations.ts';
import type { Violations } from '../../core/violations.ts';
import { type ExecutedWrite, type TreeOracle, toStat } from '../../oracles/tree-oracle.ts';
import { type Call, format, type SessionHistory } from '../../records/znode-history.ts';

/** The definite errors with which a valid request may be turned away before it reaches the tree. */
export const refusals: ReadonlySet<string | undefined> = new Set([
  'SESSION_EXPIRED',
  'SESSION_MOVED',
  'UNAVAILABLE',
  'NOT_LEADER',
  'TOO_MANY_REQUESTS',
  'PAYLOAD_TOO_LARGE',
]);

export function checkWrites(
  session: SessionHistory,
  tree: TreeOracle,
  violations: Violations,
): void {
  const report = (text: string) => violations.report('writes-match-log', text);
  checkReplyOrder(session, violations);
  // Our client uses up the number of a refused write with an empty multi.
  const logged = (tree.sessions.get(session.id)?.writes ?? []).filter(
    ({ body }) => body.kind !== 'multi' || body.operations.length > 0,
  );
  // Equal writes without replies can match in several ways, so all possible positions are kept.
  let positions = [0];
  for (const call of session.calls) {
    const { request, reply } = call;
    if (request.kind !== 'write') continue;
    const matches = (write: ExecutedWrite | undefined) =>
      write !== undefined && isSameWrite(session, request.body, write) && isResultOf(call, write);
    if (request.isSessionless) {
      if (reply?.zxid !== undefined && !matches(tree.writesByZxid.get(reply.zxid)))
        report(`${session.describe(call)}, which is not in the log`);
      continue;
    }
    const next = positions.filter((at) => matches(logged[at])).map((at) => at + 1);
    if (reply === undefined || reply.isIndefinite || refusals.has(reply.error))
      next.push(...positions);
    if (next.length === 0) {
      report(
        `${session.describe(call)}, but the log continues with ${format(logged[Math.max(...positions)])}`,
      );
      return;
    }
    positions = [...new Set(next)];
  }
  if (!positions.includes(logged.length))
    report(
      `the log has ${format(logged[Math.max(...positions)])}, which ${session.client} (session ${session.id}) did not send at that point, or was told had failed`,
    );
}

function checkReplyOrder(session: SessionHistory, violations: Violations): void {
  let lastZxid = 0;
  for (const call of session.observations) {
    if (call === 'disconnected' || !('request' in call) || call.request.kind !== 'write') continue;
    const { zxid = lastZxid } = call.reply;
    if (zxid < lastZxid)
      violations.report(
        'reply-order',
        `${session.describe(call)} after the reply to a later write`,
      );
    lastZxid = zxid;
  }
}

function isSameWrite(session: SessionHistory, body: WriteOperation, write: ExecutedWrite): boolean {
  const identities = write.identities.filter(({ scheme }) => scheme !== 'ip');
  return (
    isDeepStrictEqual(normalize(body), normalize(write.body)) &&
    isDeepStrictEqual(identities, session.identities)
  );
}

function normalize(body: WriteOperation): unknown {
  if (body.kind === 'multi') return body.operations.map(normalize);
  // The coord's settings decide `enforceQuota`.
  return 'data' in body ? { ...body, data: toModelData(body.data), enforceQuota: false } : body;
}

function isResultOf({ reply, zxidBefore }: Call, write: ExecutedWrite): boolean {
  if (write.zxid <= zxidBefore) return false;
  if (reply === undefined || reply.isIndefinite) return true;
  if (reply.error !== write.error || (reply.zxid ?? write.zxid) !== write.zxid) return false;
  const expected = write.written.map(({ path, node }) => ({ path, stat: toStat(node) }));
  // Only the reply to a create has a path.
  const actual = reply.values?.map((value, index) => ({ path: expected[index]?.path, ...value }));
  return isDeepStrictEqual(actual ?? [], expected);
}
