/**
 * A call without a key must be committed in one multi with its receipt, or a new leader would create
 * it again. A crash between two multis is too rare to show that, so this checks the writes.
 */
import type { Receipt } from '#actors/master/submissions/receipts.ts';
import type { ZnodeOperation } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { appliedRequests } from '../../oracles/applied-operations.ts';
import type { AppliedSlot } from '../../oracles/log-oracle.ts';
import { readSegment } from '../../oracles/segments.ts';
import type { World } from '../../world/world.ts';

export class CallReceiptChecker {
  private readonly world: World;
  /** A leader writes no receipts until the cluster has had a standby, and then adds the missing. */
  private hasReceipts = false;
  private readonly known = new Set<string>();
  /** The calls without a key that were created without a receipt. A workflow's steps never get one. */
  private readonly withoutReceipt = new Set<string>();

  constructor(world: World) {
    this.world = world;
  }

  slot(applied: AppliedSlot): void {
    for (const operations of appliedRequests(applied)) {
      const created = operations
        .flatMap((operation) => readSegment(operation)?.rows ?? [])
        .flatMap(({ origin }) => (origin && origin.idempotencyKey === undefined ? origin.id : []));
      const named = new Set(operations.flatMap(listNamedTasks));
      for (const id of named)
        if (this.withoutReceipt.delete(id))
          this.world.violations.report('task-created-once', `call ${id} precedes its receipt`);
      for (const id of created) {
        if (this.hasReceipts && !this.known.has(id) && !named.has(id)) this.withoutReceipt.add(id);
        this.known.add(id);
      }
      this.hasReceipts ||= operations.some(({ path }) => path === treePaths.receipts);
    }
  }
}

function listNamedTasks(operation: ZnodeOperation): string[] {
  const isWrite = operation.kind === 'create' || operation.kind === 'set';
  if (!isWrite || !operation.path.startsWith(`${treePaths.receipts}/`)) return [];
  const page: Receipt[] = JSON.parse(Buffer.from(operation.data!).toString());
  return page.flatMap(([, answer]) => (typeof answer === 'object' ? answer[0] : []));
}
