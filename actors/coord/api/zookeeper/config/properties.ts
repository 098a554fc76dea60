/** Parses Java's properties format, the syntax of zoo.cfg. */

/** Java reads these files as ISO 8859-1, so their comments are often not UTF-8. */
export const PROPERTY_COMMENTS = /^[ \t]*[#!].*/gm;

export interface Property {
  readonly key: string;
  readonly value: string;
  /** The line on which the property starts, counted from 1. */
  readonly line: number;
}

/**
 * Returns the properties in file order. For a duplicate key the caller should keep the last one, as
 * Java does.
 */
export function parseProperties(text: string): readonly Property[] {
  return logicalLines(text).flatMap(({ content, line }) => {
    const match = /^((?:[^\\=:\s]|\\.)*)(?:\s*[=:]\s*|\s+|$)(.*)$/su.exec(content);
    // The pattern always matches: key, separator and value may each be empty.
    const [, key = '', value = ''] = match ?? [];
    return key === '' ? [] : [{ key: unescapeText(key), value: unescapeText(value).trim(), line }];
  });
}

/** Replaces passwords and password hashes by `***`, so that the text can be shown. */
export function redactSecrets(text: string): string {
  const secret =
    /^([ \t]*[^\s=:#!]*(?:password|superDigest)(?:[ \t]*[=:][ \t]*|[ \t]+))(?:[^\n]*\\\r?\n)*[^\r\n]*/gim;
  return text.replace(secret, '$1***');
}

/** Drops comments and blank lines, and joins each line that ends in a backslash with the next. */
function logicalLines(text: string): { readonly content: string; readonly line: number }[] {
  const found: { content: string; line: number }[] = [];
  let open: { content: string; line: number } | undefined;
  for (const [index, raw] of text.split(/\r\n|\r|\n/).entries()) {
    const content = raw.trimStart();
    if (open === undefined && /^([#!]|$)/.test(content)) continue;
    const isJoined = (/\\*$/.exec(content)?.[0].length ?? 0) % 2 === 1;
    const part = isJoined ? content.slice(0, -1) : content;
    open ??= { content: '', line: index + 1 };
    open.content += part;
    if (isJoined) continue;
    found.push(open);
    open = undefined;
  }
  return open === undefined ? found : [...found, open];
}

const escapes: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' };

function unescapeText(text: string): string {
  return text.replace(/\\(?:u([0-9A-Fa-f]{4})|(.))/gs, (_, code?: string, letter?: string) =>
    code === undefined
      ? (escapes[letter as string] ?? (letter as string))
      : String.fromCharCode(Number.parseInt(code, 16)),
  );
}
