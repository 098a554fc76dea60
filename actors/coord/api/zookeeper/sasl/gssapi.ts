/**
 * The server side of the SASL mechanism GSSAPI (RFC 4752), that is, Kerberos. Tokens are exchanged
 * until the client is authenticated. The server then offers its security layers (none), and the
 * client chooses one.
 */

import type { Gss, GssContext } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { refused, type SaslMechanism, type SaslStep } from './mechanism.ts';

export interface GssapiOptions {
  readonly gss: Gss;
  /** Maps a principal to its identity, or to undefined if it is not acceptable. */
  readonly toIdentity: (principal: string) => string | undefined;
}

const NO_SECURITY_LAYER = 1;
/**
 * The first byte is the bit mask of security layers. The rest is the maximum message size, which is
 * 0 without a layer.
 */
const OFFER = Uint8Array.of(NO_SECURITY_LAYER, 0, 0, 0);
/** Kerberos needs one token, or three with some clients. */
const TOKENS_MAX = 4;

export class GssapiServer implements SaslMechanism {
  private readonly toIdentity: GssapiOptions['toIdentity'];
  private readonly context: GssContext;
  private state: 'accepting' | 'accepted' | 'offered' | 'over' = 'accepting';
  private tokens = 0;
  private principal = '';

  constructor({ gss, toIdentity }: GssapiOptions) {
    this.toIdentity = toIdentity;
    this.context = gss.accept();
  }

  evaluate(token: Buffer): SaslStep {
    const step = this.next(token);
    if (step.kind !== 'challenge') this.dispose();
    return step;
  }

  dispose(): void {
    this.state = 'over';
    this.context.dispose();
  }

  private next(token: Buffer): SaslStep {
    try {
      switch (this.state) {
        case 'accepting':
          return this.accept(token);
        case 'accepted':
          // The client has sent an empty token and is waiting for the offer.
          return this.offer();
        case 'offered':
          return this.verifyChoice(Buffer.from(this.context.unwrap(token)));
        case 'over':
          return refused('the exchange is over');
        default:
          return this.state satisfies never;
      }
    } catch (error) {
      if (error instanceof MesozooError && error.code === 'AUTH_FAILED')
        return refused(error.message);
      throw error;
    }
  }

  private accept(token: Buffer): SaslStep {
    this.tokens += 1;
    const { token: answer, principal } = this.context.step(token);
    // Kerberos has not authenticated the client yet, and needs another token from it.
    if (principal === undefined)
      return this.tokens < TOKENS_MAX ? challenge(answer) : refused('too many tokens');
    this.principal = principal;
    this.state = 'accepted';
    // With mutual authentication, Kerberos has a last token for the client. The offer then follows
    // the client's empty reply to it.
    return answer.length === 0 ? this.offer() : challenge(answer);
  }

  private offer(): SaslStep {
    this.state = 'offered';
    return challenge(this.context.wrap(OFFER));
  }

  /**
   * Checks the client's choice of security layer. The authorization id that follows it is ignored:
   * as in ZooKeeper, a client always acts as its authenticated principal.
   */
  private verifyChoice(choice: Buffer): SaslStep {
    if (choice.length < OFFER.length || choice[0] !== NO_SECURITY_LAYER)
      return refused('the client chose a security layer that was not offered');
    const user = this.toIdentity(this.principal);
    if (user === undefined) return refused(`${this.principal} is not a user or host principal`);
    return { kind: 'proven', user, token: null };
  }
}

const challenge = (token: Uint8Array): SaslStep => ({
  kind: 'challenge',
  token: Buffer.from(token),
});
