/**
 * Turns NATS permission violations into error replies. NATS reports the subject of a denied publish
 * but not the request, so the caller would wait until its deadline. This module remembers recent
 * requests and answers the matching ones with NOT_ALLOWED.
 */
import type { Delivery } from '#actors/ports/actor.ts';
import { encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';

/** The server reports a violation immediately, so few requests are sent in between. */
const RECENT_REQUESTS_MAX = 64;

type Listener = { readonly subject: string; readonly handler: (delivery: Delivery) => void };

export class PermissionViolations {
  private readonly identity: string;
  private readonly listeners = new Set<Listener>();
  private readonly recentRequests: { readonly subject: string; readonly reply: string }[] = [];

  /** `identity` is used in error messages, for example `the user ada`. */
  constructor(identity: string) {
    this.identity = identity;
  }

  /**
   * Registers an inbox subscription, whose last token may be a wildcard. Returns a function that
   * removes it.
   */
  listen(subject: string, handler: Listener['handler']): () => void {
    const listener = { subject, handler };
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  recordRequest(subject: string, reply: string): void {
    if (this.recentRequests.push({ subject, reply }) > RECENT_REQUESTS_MAX)
      this.recentRequests.shift();
  }

  /**
   * Call it once for each violation. It rejects the newest request, because earlier ones may have
   * passed before the permission was withdrawn.
   */
  rejectRequest(subject: string): void {
    const index = this.recentRequests.findLastIndex((each) => each.subject === subject);
    if (index < 0) return;
    const { reply } = this.recentRequests.splice(index, 1)[0]!;
    const error = new MesozooError(
      'NOT_ALLOWED',
      `NATS does not allow ${this.identity} to send requests on ${subject}; run "mesozoo whoami" to see your permissions`,
    );
    const payload = encode({ error: error.toBody() }, 'json');
    for (const listener of [...this.listeners])
      if (matchesSubject(listener.subject, reply)) listener.handler({ subject: reply, payload });
  }
}

function matchesSubject(pattern: string, subject: string): boolean {
  if (!/[*>]$/.test(pattern)) return pattern === subject;
  const prefix = pattern.slice(0, -1);
  if (!subject.startsWith(prefix)) return false;
  return pattern.endsWith('>') || !subject.includes('.', prefix.length);
}
