/** The server side of a SASL mechanism, for one client. */

export interface SaslMechanism {
  evaluate(token: Buffer): SaslStep;
  /** Releases resources. Idempotent, and safe after the exchange has ended. */
  dispose?(): void;
}

export type SaslStep =
  | { readonly kind: 'challenge'; readonly token: Buffer }
  /** `token` is null if there is no final token for the client. */
  | { readonly kind: 'proven'; readonly user: string; readonly token: Buffer | null }
  /** `reason` is only logged, never sent to the client. */
  | { readonly kind: 'refused'; readonly reason: string };

export const refused = (reason: string): SaslStep => ({ kind: 'refused', reason });
