/**
 * An offer that is lent stays valid and holds nothing: others may be offered the same. Who launches first has it, since
 * a launch is always cut from what the ledger has booked for its offer. offer-times.ts says when.
 */
import { commonPart, contains, NOTHING } from '../../../../protocol/resources/resources.ts';
import { withinMaxima } from '../../scheduling/allocator/taker-line.ts';
import type { Ledger } from '../../scheduling/ledger/ledger.ts';
import type { Framework } from '../framework.ts';
import { type Offer, type Offers, unreservedAmong } from './offers.ts';

export class Lending {
  private readonly parts: { readonly ledger: Ledger; readonly offers: Offers };

  constructor(parts: Lending['parts']) {
    this.parts = parts;
  }

  /** Whether there was something to lend. What is reserved stays, and so does what answers a request. */
  lend(offer: Offer): boolean {
    const holding = unreservedAmong(offer.holdings);
    if (holding === undefined || offer.requests.length > 0) return false;
    offer.wasLent = true;
    offer.framework.lent.add(offer);
    offer.holdings.delete(holding);
    this.parts.ledger.give(holding);
    return true;
  }

  /** Its offers hold again what is free of them. */
  reclaimAll({ lent }: Framework): void {
    for (const offer of lent) this.reclaim(offer);
  }

  /**
   * Calls `use` while these offers, all of one agent, hold whatever no task has taken of them. Other offers of that agent
   * step back for so long, and keep what is left.
   */
  whileWhole(used: readonly Offer[], use: () => void): void {
    const short = used.filter(isShort);
    if (short.length === 0) {
      use();
      return;
    }
    const { agentId } = short[0]!;
    const others = this.parts.offers
      .ofAgent(agentId)
      .filter((offer) => !used.includes(offer) && this.lend(offer));
    for (const offer of short) this.lend(offer);
    for (const offer of short) this.reclaim(offer);
    try {
      use();
    } finally {
      for (const offer of others) this.reclaim(offer);
    }
  }

  private reclaim(offer: Offer): void {
    const { ledger } = this.parts;
    const { framework, agentId, role, holdings, unreserved } = offer;
    // The offers of an agent are rescinded before it is closed.
    const books = ledger.get(agentId)!;
    const account = ledger.enter(framework.id, role);
    const room = withinMaxima(ledger.roles, account.role, commonPart(unreserved, books.free));
    holdings.add(ledger.takeFor(account, books, { user: '' }, room, 0));
    ledger.leave(account);
    framework.lent.delete(offer);
  }
}

function isShort({ wasLent, holdings, unreserved }: Offer): boolean {
  return wasLent && !contains(unreservedAmong(holdings)?.resources ?? NOTHING, unreserved);
}
