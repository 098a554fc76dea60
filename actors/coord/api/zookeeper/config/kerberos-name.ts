/**
 * Maps a Kerberos principal such as `alice@EXAMPLE.COM` or `zookeeper/host@EXAMPLE.COM` to an
 * identity. The `security.auth_to_local` rules, which ZooKeeper shares with Hadoop, produce a short
 * name. Host and realm are then appended again unless the settings remove them.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { KerberosSettings } from './settings.ts';

/** Returns the short name, or undefined if the rule does not apply. */
type Rule = (name: KerberosName, defaultRealm: string) => string | undefined;
export type NameRules = readonly Rule[];

interface KerberosName {
  readonly service: string;
  readonly host: string | undefined;
  readonly realm: string;
}

const NAME = /^([^/@]*)(?:\/([^/@]*))?@([^/@]*)$/;
const RULE =
  /\s*(?:(DEFAULT)|RULE:\[(\d+):([^\]]*)\](?:\(([^)]*)\))?(?:s\/([^/]*)\/([^/]*)\/(g)?)?)/y;

const defaultRealmRule: Rule = ({ service, realm }, defaultRealm) =>
  realm === defaultRealm ? service : undefined;
export const defaultRules: NameRules = [defaultRealmRule];

/** Throws BAD_ARGUMENT for an invalid rule. */
export function parseNameRules(text: string): NameRules {
  const rules: Rule[] = [];
  const pattern = new RegExp(RULE);
  const rest = text.trim();
  while (pattern.lastIndex < rest.length) {
    const { lastIndex } = pattern;
    const match = pattern.exec(rest);
    if (match === null) throw invalid(`invalid rule: ${rest.slice(lastIndex)}`);
    const [, isDefault, count = '', format = '', only, from, to = '', all] = match;
    rules.push(
      isDefault === undefined
        ? compileRule({ parts: Number(count), format, only, from, to, repeats: all !== undefined })
        : defaultRealmRule,
    );
  }
  return rules;
}

interface RuleText {
  /** The number of components that a principal must have, not counting the realm. */
  readonly parts: number;
  /** `$0` is the realm; `$1` and `$2` are the components. */
  readonly format: string;
  /** A pattern that the whole formatted string must match. */
  readonly only: string | undefined;
  /** The substitution `s/from/to/`. `repeats` is its `g` flag. */
  readonly from: string | undefined;
  readonly to: string;
  readonly repeats: boolean;
}

function compileRule({ parts, format, only, from, to, repeats }: RuleText): Rule {
  for (const [, index] of format.matchAll(/\$(\d*)/g))
    if (index === '' || Number(index) > parts)
      throw invalid(`$${index} in [${parts}:${format}] does not refer to a component`);
  const filter = only === undefined ? undefined : compilePattern(`^(?:${only})$`);
  const replaced = from === undefined ? undefined : compilePattern(from, repeats ? 'g' : '');
  return ({ service, host, realm }) => {
    const names = host === undefined ? [realm, service] : [realm, service, host];
    if (names.length - 1 !== parts) return undefined;
    const base = format.replace(/\$(\d+)/g, (_, index) => names[Number(index)] ?? '');
    if (filter?.test(base) === false) return undefined;
    return replaced === undefined
      ? base
      : base.replace(replaced, (...match) => expandReplacement(to, match));
  };
}

/**
 * Expands a replacement string as Java does: `$n` is a group, and a backslash escapes the next
 * character.
 */
function expandReplacement(to: string, match: readonly unknown[]): string {
  return to.replace(/\\(.)|\$(\d)/g, (_, plain, index) =>
    plain !== undefined ? plain : String(match[Number(index)] ?? ''),
  );
}

function compilePattern(source: string, flags = ''): RegExp {
  try {
    const pattern = new RegExp(source, flags);
    // V8 compiles a pattern at its first use, and only then refuses one that is too large.
    pattern.test('');
    return pattern;
  } catch (cause) {
    throw invalid((cause as Error).message, cause);
  }
}

const invalid = (message: string, cause?: unknown) =>
  new MesozooError('BAD_ARGUMENT', message, { cause });

/**
 * Returns undefined for a principal with more components than ZooKeeper supports. If no rule
 * applies, or the short name would contain "/" or "@", the identity is the full principal.
 * (ZooKeeper would trust the client's authorization id instead.)
 */
export function mapPrincipal(
  principal: string,
  { rules, removesHost, removesRealm }: KerberosSettings,
  defaultRealm: string,
): string | undefined {
  const [, service, host, realm] = NAME.exec(principal) ?? [];
  if (service === undefined || realm === undefined) return undefined;
  const name = { service, host, realm };
  const short = applyFirstRule(rules, (rule) => rule(name, defaultRealm));
  if (short === undefined || /[/@]/.test(short)) return principal;
  const withHost = removesHost || host === undefined ? short : `${short}/${host}`;
  return removesRealm ? withHost : `${withHost}@${realm}`;
}

function applyFirstRule(rules: NameRules, shorten: (rule: Rule) => string | undefined) {
  for (const rule of rules) {
    const short = shorten(rule);
    if (short !== undefined) return short;
  }
  return undefined;
}
