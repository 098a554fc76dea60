/**
 * The syntax `${{ … }}` of service files (docs/design/services.md#references). `$${{` stands for
 * the text `${{`. The command line fills in variables, and the agent everything else.
 */

export const OPENING = '${{';

export type Reference =
  | { readonly kind: 'var' | 'secret' | 'config' | 'port' | 'hostPort'; readonly name: string }
  | { readonly kind: 'index' | 'address' }
  | ServiceReference
  /** A JSON string, which stands for itself. A variable's value enters a shell command like this. */
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'unknown' };

export interface ServiceReference {
  readonly kind: 'service';
  readonly name: string;
  /** Default: the first port that has a `listen`. */
  readonly portName?: string;
  readonly part: 'address' | 'host' | 'port';
}

/** `source` is the reference as it was written, with its braces. */
export type Placeholder = Reference & { readonly source: string };
/** A string is literal text, without escapes. */
export type Part = string | Placeholder;

const TOKEN = /\$\$\{\{|\$\{\{(?: *("(?:[^"\\]|\\.)*"|[^\s{}"]+) *\}\})?/g;
const NAMED =
  /^(?:(var|secret)\.([A-Za-z_]\w*)|(port|hostPort)\.([a-z0-9-]+)|(config)\.([\w./-]+))$/;
const SERVICE = /^service\.([a-z0-9-]+)(?:\.([a-z0-9-]+))?\.(address|host|port)$/;

/** Literal text and placeholders alternate. The first and the last part are text, which may be empty. */
export function parseText(text: string): Part[] {
  const parts: Part[] = [];
  let literal = '';
  let end = 0;
  for (const { 0: source, 1: expression, index } of text.matchAll(TOKEN)) {
    literal += text.slice(end, index);
    end = index + source.length;
    if (source === `$${OPENING}`) literal += OPENING;
    else {
      parts.push(literal, { ...parseReference(expression), source });
      literal = '';
    }
  }
  return [...parts, literal + text.slice(end)];
}

/** The inverse of `parseText`. It also accepts adjacent texts. */
export function formatParts(parts: readonly Part[]): string {
  let text = '';
  let literal = '';
  const escapeLiteral = () => literal.replaceAll(OPENING, () => `$${OPENING}`);
  for (const part of parts) {
    if (typeof part === 'string') literal += part;
    else {
      // A "$" before a placeholder would escape it.
      const dollars = literal.slice(literal.search(/(?<!\$)\$*$/));
      literal = literal.slice(0, literal.length - dollars.length);
      text += escapeLiteral() + (dollars && quoteText(dollars).source) + part.source;
      literal = '';
    }
  }
  return text + escapeLiteral();
}

export function quoteText(text: string): Placeholder {
  return { kind: 'text', text, source: `${OPENING} ${JSON.stringify(text)} }}` };
}

export function listPlaceholders(parts: readonly Part[]): Placeholder[] {
  return parts.filter((part) => typeof part !== 'string');
}

/** Identifies the port that a reference names: `db`, or `db.sql`. */
export function toLinkName({ name, portName }: Omit<ServiceReference, 'kind' | 'part'>): string {
  return portName === undefined ? name : `${name}.${portName}`;
}

function parseReference(expression = ''): Reference {
  if (expression === 'index' || expression === 'address') return { kind: expression };
  if (expression.startsWith('"')) return parseQuoted(expression);
  const [, kind, name] = NAMED.exec(expression)?.filter(Boolean) ?? [];
  if (name !== undefined) return { kind: kind as 'var', name };
  const [, service, portName, part] = SERVICE.exec(expression) ?? [];
  if (service === undefined) return { kind: 'unknown' };
  return { kind: 'service', name: service, portName, part: part as ServiceReference['part'] };
}

function parseQuoted(expression: string): Reference {
  try {
    const text: string = JSON.parse(expression);
    return text.includes('\0') ? { kind: 'unknown' } : { kind: 'text', text };
  } catch {
    return { kind: 'unknown' };
  }
}
