/**
 * Checks the FIFO guarantee of ZooKeeper's protocol: replies arrive in request order, and their
 * zxids never decrease within a session, whichever member it is connected to.
 */
import type { Violations } from '../../core/violations.ts';

export class ReplyOrderChecker {
  private readonly violations: Violations;
  private readonly seen = new Map<string, number>();

  constructor(violations: Violations) {
    this.violations = violations;
  }

  /** `expectedXid` is the xid of the oldest outstanding request, or undefined if there is none. */
  reply(session: string, expectedXid: number | undefined, xid: number, zxid: number): void {
    if (xid !== expectedXid)
      this.violations.report(
        'reply-order',
        `${session} received a reply with xid ${xid}, but its oldest outstanding request is ${expectedXid ?? 'none'}`,
      );
    const seen = this.seen.get(session) ?? 0;
    // A request that is rejected before it is processed has no zxid.
    if (zxid > 0 && zxid < seen)
      this.violations.report('reply-order', `${session} went back from zxid ${seen} to ${zxid}`);
    this.seen.set(session, Math.max(seen, zxid));
  }
}
