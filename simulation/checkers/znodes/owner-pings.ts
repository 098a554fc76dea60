/** Checks that our client leaves a coord which refuses its pings, before its session expires there. */
import type { Delivery } from '#actors/ports/actor.ts';
import { decode } from '#protocol/core/codec.ts';
import type { ErrorBody } from '#protocol/core/errors.ts';
import type { Violations } from '../../core/violations.ts';

const OWNER_PING = /\.[0-9a-f]{32}\.ping$/;
const REFUSALS: readonly (string | undefined)[] = [
  'UNAVAILABLE',
  'SESSION_MOVED',
  'SESSION_EXPIRED',
];
/** The client ignores a refusal that arrives after the ping's deadline. */
const IGNORED_REFUSALS_MAX = 2;

export class OwnerPingChecker {
  private readonly client: string;
  private readonly violations: Violations;
  private lastPing: { readonly subject: string; reply: string | undefined } | undefined;
  private refusals = 0;

  constructor(client: string, violations: Violations) {
    this.client = client;
    this.violations = violations;
  }

  sent(subject: string, reply: string | undefined): void {
    // Any coord can close the session, so a closing client needs no other owner.
    if (subject.endsWith('.session.close')) this.refusals = 0;
    if (!OWNER_PING.test(subject)) return;
    if (subject !== this.lastPing?.subject) this.refusals = 0;
    this.lastPing = { subject, reply };
    if (this.refusals > IGNORED_REFUSALS_MAX)
      this.violations.report(
        'isolation-noticed',
        `${this.client} stays with a coord that has refused ${this.refusals} pings`,
      );
  }

  received({ subject, payload, status }: Delivery): void {
    if (subject !== this.lastPing?.reply) return;
    this.lastPing.reply = undefined;
    if (status !== undefined) return;
    const error = decode(payload).value.error as ErrorBody | undefined;
    if (REFUSALS.includes(error?.code)) this.refusals++;
  }
}
