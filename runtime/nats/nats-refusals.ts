/**
 * NATS tells a client that it may not publish somewhere, but not which request that was: the caller would wait for his
 * deadline. Here the latest requests are remembered, so that each gets the refusal as its answer.
 */
import type { Delivery } from '../../actors/ports/actor.ts';
import { encode } from '../../protocol/core/codec.ts';
import { MesozooError } from '../../protocol/core/errors.ts';

/** The server refuses at once: few requests leave in between. */
const REMEMBERED_MAX = 64;

type Listener = { readonly subject: string; readonly handler: (delivery: Delivery) => void };

export class Refusals {
  private readonly who: string;
  private readonly listeners = new Set<Listener>();
  private asked: { readonly subject: string; readonly reply: string }[] = [];

  /** `who`: `the user ada`. */
  constructor(who: string) {
    this.who = who;
  }

  /** Of an inbox, whose last token may be a wildcard. Returns how to end it. */
  listen(subject: string, handler: Listener['handler']): () => void {
    const listener = { subject, handler };
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  published(subject: string, reply: string): void {
    if (this.asked.push({ subject, reply }) > REMEMBERED_MAX) this.asked.shift();
  }

  refused(subject: string): void {
    const replies = this.asked.filter((each) => each.subject === subject);
    this.asked = this.asked.filter((each) => each.subject !== subject);
    const error = new MesozooError(
      'NOT_ALLOWED',
      `NATS does not let ${this.who} ask on ${subject}: "mesozoo whoami" tells what you may do`,
    );
    const payload = encode({ error: error.toBody() }, 'json');
    for (const { reply } of replies)
      for (const listener of [...this.listeners])
        if (hears(listener.subject, reply)) listener.handler({ subject: reply, payload });
  }
}

/** For messages: `the user ada`. */
export function identityText({
  user,
  token,
  creds,
}: Partial<Record<'user' | 'token' | 'creds', string>>): string {
  if (token !== undefined) return 'the token';
  if (creds !== undefined) return `the credentials of ${creds}`;
  return user === undefined ? 'a connection without credentials' : `the user ${user}`;
}

function hears(pattern: string, subject: string): boolean {
  if (!/[*>]$/.test(pattern)) return pattern === subject;
  const prefix = pattern.slice(0, -1);
  if (!subject.startsWith(prefix)) return false;
  return pattern.endsWith('>') || !subject.includes('.', prefix.length);
}
