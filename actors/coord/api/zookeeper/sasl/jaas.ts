/**
 * Parses the JAAS file that configures SASL, in the format of ZooKeeper's servers. It has either users and passwords:
 *
 *     Server {
 *       org.apache.zookeeper.server.auth.DigestLoginModule required
 *       user_bob="secret";
 *     };
 *
 * or the server's Kerberos principal and keytab:
 *
 *     Server {
 *       com.sun.security.auth.module.Krb5LoginModule required
 *       useKeyTab=true keyTab="/etc/zookeeper.keytab" principal="zookeeper/host@EXAMPLE.COM";
 *     };
 */
import { MesozooError } from '#protocol/core/errors.ts';

export type JaasLogin =
  | { readonly kind: 'passwords'; readonly users: ReadonlyMap<string, string> }
  | { readonly kind: 'kerberos'; readonly principal: string; readonly keytab: string };

const USER = /^user_(.+)$/;
/** A service principal with a host. The realm may be omitted. */
const PRINCIPAL = /^[^/@]+\/[^/@]+(@[^/@]+)?$/;

/** Throws BAD_ARGUMENT. The message never contains a secret. */
export function parseJaas(text: string, section: string): JaasLogin {
  const entries = findSection(text, section);
  // As in ZooKeeper, Kerberos takes precedence over passwords.
  const module = entries.findIndex((token) => token.endsWith('.Krb5LoginModule'));
  if (module < 0) return { kind: 'passwords', users: parseUsers(entries, section) };
  const end = entries.indexOf(';', module);
  return parseKerberos(parseOptions(entries.slice(module, end < 0 ? undefined : end)));
}

function findSection(text: string, section: string): readonly string[] {
  const tokens = tokenize(text);
  const start = tokens.findIndex((token, index) => token === section && tokens[index + 1] === '{');
  if (start < 0) throw invalid(`there is no section "${section}"`);
  const end = tokens.indexOf('}', start);
  if (end < 0) throw invalid(`the section "${section}" is not closed`);
  return tokens.slice(start + 2, end);
}

function parseUsers(entries: readonly string[], section: string): ReadonlyMap<string, string> {
  const users = new Map<string, string>();
  for (const [name, value] of parseOptions(entries)) {
    const user = USER.exec(name)?.[1];
    if (user === undefined) continue;
    if (value === undefined) throw invalid(`${name} has no password`);
    users.set(user, value);
  }
  if (users.size === 0) throw invalid(`the section "${section}" has no user_NAME="password"`);
  return users;
}

function parseKerberos(options: ReadonlyMap<string, string | undefined>): JaasLogin {
  const [useKeytab, keytab, principal] = ['useKeyTab', 'keyTab', 'principal'].map((name) =>
    options.get(name),
  );
  if (useKeytab !== 'true' || !keytab)
    throw invalid(
      'Krb5LoginModule needs useKeyTab=true and keyTab="FILE"; a ticket cache is not supported',
    );
  if (principal === undefined || !PRINCIPAL.test(principal))
    throw invalid('Krb5LoginModule needs principal="zookeeper/HOST@REALM"');
  return { kind: 'kerberos', principal, keytab };
}

/** Parses `name=value` pairs. A name without a value maps to undefined. */
function parseOptions(tokens: readonly string[]): ReadonlyMap<string, string | undefined> {
  const options = new Map<string, string | undefined>();
  for (const [index, token] of tokens.entries()) {
    if (PUNCTUATION.test(token) || tokens[index - 1] === '=') continue;
    const value = tokens[index + 1] === '=' ? tokens[index + 2] : undefined;
    const name = unquote(token);
    const isComplete = (tokens[index + 3] ?? ';') === ';' || tokens[index + 4] === '=';
    // The stray quotes would become part of the password, or it would be cut short.
    if (USER.test(name) && value !== undefined && (!isComplete || BAD_QUOTES.test(value)))
      throw invalid(`write ${name}="PASSWORD" on one line, in straight double quotes`);
    options.set(name, value === undefined || PUNCTUATION.test(value) ? undefined : unquote(value));
  }
  return options;
}

const invalid = (message: string) => new MesozooError('BAD_ARGUMENT', message);

/** Single or typographic quotes, or a double quote that its line does not close. */
const BAD_QUOTES = /^['‘’‚“”„«»]|^"$|\n/;
const PUNCTUATION = /^[{}=;]$/;

/** Splits the text into words, quoted strings and punctuation, and drops Java-style comments. */
function tokenize(text: string): readonly string[] {
  const pattern = /\/\/[^\n]*|\/\*.*?\*\/|"(?:[^"\\]|\\.)*"|[{}=;"]|[^\s{}=;"]+/gs;
  return (text.match(pattern) ?? []).filter((token) => !/^\/[/*]/.test(token));
}

function unquote(token: string): string {
  return token.startsWith('"') ? token.slice(1, -1).replace(/\\(.)/gs, '$1') : token;
}
