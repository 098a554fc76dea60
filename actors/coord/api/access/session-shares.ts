/**
 * Divides the session table among its holders
 * (docs/design/sessions.md#shares-of-the-session-table).
 *
 * The table is replicated and has no field for a holder. So the coord that opens a session writes a
 * tag of the holder into the first bytes of the session's password. Every coord can then count by
 * holder, also after the session has moved, and release 1.3 sees only another random password.
 */

import { createHash } from 'node:crypto';
import type { ZnodeState } from '#actors/coord/znodes/model/contract.ts';
import { HOLDER_TAG_BYTES } from '#actors/coord/znodes/sessions/sessions.ts';
import { OwnerCounts, SharedLimit } from '#actors/shared/auth/shared-limit.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import type { ProblemText } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Login } from './logins.ts';

/**
 * How the coord knows the holder. `login`: by a password or a certificate. `inbox`: by the reply
 * subject of a NATS request, in which a user can name anybody. `address`: a ZooKeeper client logs in
 * only after it has got its session, so its address is all that is known.
 */
export type Evidence = 'login' | 'inbox' | 'address';

export interface SessionHolder extends Login {
  readonly evidence: Evidence;
}

/** The first byte of a tag, in hexadecimal. */
const TAG_PREFIXES: Readonly<Record<Evidence, string>> = {
  login: 'd0',
  inbox: 'd1',
  address: 'd2',
};
/**
 * One client can pose as many holders of `inbox` or `address`. So each of these kinds gets this part
 * of the table, which leaves room for the other kind. Both together get `UNPROVEN_SHARE`, which
 * leaves room for the users who log in.
 */
const KIND_SHARE = 0.6;
const UNPROVEN_SHARE = 0.8;
/** `status` names a holder who has this part of the table, which is most of a user's share. */
const WARNING_SHARE = 0.4;
const REMEDY = 'close sessions that are not needed';

export class SessionShares {
  private readonly state: () => ZnodeState;
  private readonly limit: number;
  private readonly table: SharedLimit;
  /** The holders that have asked this coord for a session, by tag. */
  private readonly names = new BoundedMap<string, string>(2 * limits.users);
  /** The sessions that this coord has admitted, and that are not in the table yet. */
  private readonly opening = new OwnerCounts();

  constructor(state: () => ZnodeState, limit: number) {
    this.state = state;
    this.limit = limit;
    const what = 'sessions';
    this.table = new SharedLimit({ what, limit, code: 'TOO_MANY_REQUESTS', remedy: REMEDY });
  }

  /**
   * Admits a new session, and tags its password. The caller must call the returned function once
   * the session has been opened or has failed. Throws TOO_MANY_REQUESTS.
   */
  admit(holder: SessionHolder, password: Uint8Array): () => void {
    const tag = toTag(holder);
    this.names.set(tag, holder.name);
    const { clientSessionCount, configuration } = this.state();
    const total = clientSessionCount + this.opening.total;
    // Operators and servers are limited only by the table itself.
    if (holder.allowance !== 'all')
      this.table.require({ total, holdings: () => this.listHoldings() }, holder);
    if (holder.evidence !== 'login' && total >= KIND_SHARE * this.limit) this.requireRoom(holder);
    password.set(Buffer.from(tag, 'hex'));
    // A burst of requests is spread over all coords, and none sees what the others have admitted
    // until it is applied. Each assumes that they have admitted as much as it has.
    const weight = configuration.members.length + (configuration.observers?.length ?? 0);
    this.opening.add(tag, weight);
    return () => this.opening.add(tag, -weight);
  }

  /** Names the largest holder if the table is filling up, and if this coord knows the name. */
  findWarning(): ProblemText | undefined {
    const { clientSessionCount: total, sessionsByHolder } = this.state();
    const [tag = '', count = 0] =
      [...sessionsByHolder.holdings()].sort((a, b) => b[1] - a[1])[0] ?? [];
    const isFilling = count >= WARNING_SHARE * this.limit || total >= KIND_SHARE * this.limit;
    if (!isFilling || !this.names.has(tag)) return undefined;
    const message = `${total} of at most ${this.limit} sessions are open, and one holder gets at most half (the largest holder is ${this.names.get(tag)}, with ${count})`;
    return { message, remedy: REMEDY };
  }

  private requireRoom({ evidence }: SessionHolder): void {
    const counts = [...this.state().sessionsByHolder.holdings(), ...this.opening.holdings()];
    const sum = (kind: Evidence) =>
      counts.reduce(
        (sum, [tag, count]) => sum + (tag.startsWith(TAG_PREFIXES[kind]) ? count : 0),
        0,
      );
    const unproven = sum('inbox') + sum('address');
    if (sum(evidence) < KIND_SHARE * this.limit && unproven < UNPROVEN_SHARE * this.limit) return;
    throw new MesozooError(
      'TOO_MANY_REQUESTS',
      `clients that open sessions without a password have used up their part; ${this.findWarning()?.message ?? 'no more are allowed'}: ${REMEDY}`,
    );
  }

  private *listHoldings(): Iterable<readonly [string, number]> {
    for (const counts of [this.state().sessionsByHolder, this.opening])
      for (const [tag, count] of counts.holdings())
        yield [this.names.get(tag) ?? `a client unknown to this coord (${tag})`, count];
  }
}

/**
 * A client can choose among millions of loopback addresses, and each holder costs memory and time.
 * So addresses get only 4,096 tags. Two that have the same tag share their half of the table.
 */
function toTag({ name, evidence }: SessionHolder): string {
  const digits = 2 * HOLDER_TAG_BYTES - TAG_PREFIXES[evidence].length;
  const hash = createHash('sha256').update(name).digest('hex');
  return (
    TAG_PREFIXES[evidence] +
    hash.slice(0, evidence === 'address' ? 3 : digits).padStart(digits, '0')
  );
}
