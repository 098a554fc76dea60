/**
 * The server side of DIGEST-MD5 (RFC 2831), compatible with Java's implementation, which ZooKeeper
 * uses. The server sends a nonce, the client responds with a digest of its password, and the server
 * returns a digest that proves that it knows the password too. This is authentication only: later
 * traffic is not encrypted.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import { parseDirectives, quoted } from './directives.ts';
import { refused, type SaslMechanism, type SaslStep } from './mechanism.ts';

/** Fixed values shared by ZooKeeper's servers and clients. */
export const SASL_PROTOCOL = 'zookeeper';
export const SASL_REALM = 'zk-sasl-md5';

export interface DigestMd5Options {
  readonly users: ReadonlyMap<string, string>;
  /** Must be unpredictable and unique to this exchange. */
  readonly nonce: string;
  readonly protocol: string;
  readonly realm: string;
}

const RESPONSE_BYTES_MAX = 4096;

export class DigestMd5Server implements SaslMechanism {
  private readonly options: DigestMd5Options;
  private state: 'new' | 'challenged' | 'over' = 'new';

  constructor(options: DigestMd5Options) {
    this.options = options;
  }

  evaluate(token: Buffer): SaslStep {
    const { state } = this;
    // The server speaks first in this mechanism, so the client begins with an empty token.
    if (state === 'new' && token.length === 0) {
      this.state = 'challenged';
      return { kind: 'challenge', token: Buffer.from(this.challenge()) };
    }
    this.state = 'over';
    if (state !== 'challenged') return refused('unexpected token at this stage of the exchange');
    if (token.length > RESPONSE_BYTES_MAX) return refused('the response is too long');
    return this.verify(token);
  }

  private challenge(): string {
    const { realm, nonce } = this.options;
    return `realm=${quoted(realm)},nonce=${quoted(nonce)},charset=utf-8,algorithm=md5-sess`;
  }

  private verify(token: Buffer): SaslStep {
    const isUtf8 = /(^|[\s,])charset=utf-8/i.test(token.toString('latin1'));
    const directives = parseDirectives(token.toString(isUtf8 ? 'utf8' : 'latin1'));
    if (directives === undefined) return refused('the response is malformed');
    const { users, nonce, protocol, realm } = this.options;
    const user = directives.get('username') ?? '';
    const expected: readonly (readonly [name: string, value: string, otherwise?: string])[] = [
      ['nonce', nonce],
      ['nc', '00000001'],
      ['qop', 'auth', 'auth'],
      ['digest-uri', `${protocol}/${realm}`],
      ['realm', realm],
    ];
    for (const [name, value, fallback] of expected)
      if ((directives.get(name) ?? fallback) !== value)
        return refused(`the directive ${name} does not match`);
    const password = users.get(user);
    if (password === undefined) return refused('unknown user');
    const cnonce = directives.get('cnonce');
    const response = directives.get('response');
    if (cnonce === undefined || response === undefined)
      return refused('cnonce or response is missing');
    const authzid = directives.get('authzid');
    const inputs = { user, password, realm, nonce, cnonce, authzid, uri: `${protocol}/${realm}` };
    if (!isEqual(response, digestMd5(inputs, 'AUTHENTICATE'))) return refused('wrong password');
    return { kind: 'proven', user, token: Buffer.from(`rspauth=${digestMd5(inputs, '')}`) };
  }
}

function isEqual(actual: string, expected: string): boolean {
  const [a, b] = [Buffer.from(actual), Buffer.from(expected)];
  return a.length === b.length && timingSafeEqual(a, b);
}

export interface DigestInputs {
  readonly user: string;
  readonly password: string;
  readonly realm: string;
  readonly nonce: string;
  readonly cnonce: string;
  readonly authzid: string | undefined;
  readonly uri: string;
}

/**
 * Computes the digest of RFC 2831, section 2.1.2.1, for nc=1 and qop=auth. `method` is AUTHENTICATE
 * for the client's response and '' for the server's rspauth.
 */
export function digestMd5(inputs: DigestInputs, method: 'AUTHENTICATE' | ''): string {
  const { user, password, realm, nonce, cnonce, authzid, uri } = inputs;
  const secret = md5(
    Buffer.concat([encodeText(user), COLON, encodeText(realm), COLON, encodeText(password)]),
  ).digest();
  const more = authzid === undefined ? '' : `:${authzid}`;
  const first = md5(Buffer.concat([secret, Buffer.from(`:${nonce}:${cnonce}${more}`)])).digest(
    'hex',
  );
  const second = md5(Buffer.from(`${method}:${uri}`)).digest('hex');
  return md5(Buffer.from(`${first}:${nonce}:00000001:${cnonce}:auth:${second}`)).digest('hex');
}

const COLON = Buffer.from(':');
const md5 = (bytes: Buffer) => createHash('md5').update(bytes);

/**
 * RFC 2831 requires ISO 8859-1 for text that fits into it, regardless of the negotiated charset.
 */
function encodeText(text: string): Buffer {
  const isLatin1 = [...text].every((letter) => letter.charCodeAt(0) <= 0xff && letter.length === 1);
  return Buffer.from(text, isLatin1 ? 'latin1' : 'utf8');
}
