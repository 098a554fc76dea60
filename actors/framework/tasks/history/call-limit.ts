/** Refuses new calls while their results could not be kept, because none is ever deleted early. */

import { type Holder, SharedLimit } from '#actors/shared/auth/shared-limit.ts';
import { createMasterWarning, type Problem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatMebibytes } from '#protocol/core/format.ts';
import { limits } from '#protocol/core/limits.ts';
import { MIB } from '#protocol/core/units.ts';
import type { Archiver } from './archiver.ts';
import type { HistoryReplica } from './replica.ts';

const REMEDY =
  'wait until older calls expire, give functions a shorter retentionSeconds, or raise --call-history-mib of "mesozoo up"';

export class CallStoreLimit {
  private readonly replica: HistoryReplica;
  private readonly archiver: Pick<Archiver, 'callBacklogBytes'>;
  private readonly getHolder: (owner: string) => Holder;
  private readonly limit: SharedLimit;

  constructor(
    replica: HistoryReplica,
    archiver: CallStoreLimit['archiver'],
    getHolder: CallStoreLimit['getHolder'],
  ) {
    this.replica = replica;
    this.archiver = archiver;
    this.getHolder = getHolder;
    this.limit = new SharedLimit({
      what: 'bytes for the results of calls',
      limit: replica.historyLimits.callBytesMax,
      code: 'QUOTA_EXCEEDED',
      remedy: REMEDY,
    });
  }

  /** Throws QUOTA_EXCEEDED, NO_HISTORY or TOO_MANY_REQUESTS. For `usesReserve`, see `Submission`. */
  requireRoom(owner: string, usesReserve = false): void {
    const holder: Holder = usesReserve ? { name: owner, allowance: 'all' } : this.getHolder(owner);
    this.limit.require(this.replica.blocks.bytes, holder);
    const backlog = this.describeBacklog();
    if (backlog !== undefined)
      throw new MesozooError(backlog.code, `${backlog.message}: ${backlog.remedy}`);
  }

  *listProblems(): Generator<Problem> {
    for (const problem of this.limit.listProblems(
      'results',
      this.replica.blocks.bytes,
      this.getHolder,
    ))
      yield { ...problem, remedy: REMEDY };
    const backlog = this.describeBacklog();
    if (backlog !== undefined)
      yield createMasterWarning('history', { message: backlog.message, remedy: backlog.remedy });
  }

  private describeBacklog() {
    const { callBacklogBytes: bytes } = this.archiver;
    if (bytes < limits.callBytesEndedWithoutHistory) return undefined;
    const { writeError } = this.replica;
    const prefix = `new calls are refused, because ${formatMebibytes(bytes / MIB)} of ended ones wait for the history`;
    if (writeError !== undefined)
      return {
        code: 'NO_HISTORY',
        message: `${prefix}, which the leading master cannot write (${writeError})`,
        remedy: 'free space on its disk, or repair it',
      } as const;
    if (bytes < limits.callBytesEnded) return undefined;
    return {
      code: 'TOO_MANY_REQUESTS',
      message: prefix,
      remedy: "try again later, and if it lasts, check the speed of the masters' disks",
    } as const;
  }
}
