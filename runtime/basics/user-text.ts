/**
 * The one decoder for the files and input that users hand in. It never guesses an encoding: text is
 * UTF-8, unless a byte order mark says UTF-16, as Windows PowerShell writes it.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import { tryRead } from './try-read.ts';

/** The comment lines of most formats, for `unchecked`. */
export const COMMENT_LINES = /^[ \t]*#.*/gm;

/**
 * Returns the text with `\n` for each line end. `unchecked` is a global pattern for parts that are
 * never used as text, such as comments, which may have any bytes. Throws BAD_ARGUMENT, whose message
 * names `source` and quotes nothing.
 */
export function decodeText(bytes: Uint8Array, source: string, unchecked?: RegExp): string {
  const text = decodeOrRefuse(bytes, source, unchecked, 'save it as UTF-8');
  // `cat` leaves the marks of the files that it joins.
  return text.replace(/\r\n?/g, '\n').replaceAll('\n\uFEFF', '\n');
}

/**
 * Editors and `echo` end a password with line ends that are not part of it. A text of several lines
 * is kept as it is, because OpenSSH refuses a key without its last newline.
 */
export function decodeSecret(bytes: Uint8Array, source: string): string {
  return decodeVerbatim(bytes, source).replace(/^([^\r\n]*)[\r\n]\s*$/, '$1');
}

/** Keys and certificates are ASCII, and the text before each of them is never used. */
export function decodePem(bytes: Uint8Array, source: string): string {
  return decodeText(bytes, source, /\uFFFD/g);
}

/** Like `decodeText`, for a value whose line ends belong to it. */
export function decodeVerbatim(bytes: Uint8Array, source: string, unchecked?: RegExp): string {
  return decodeOrRefuse(bytes, source, unchecked, 'save it as UTF-8, or as base64 if it is binary');
}

export function findEncoding(bytes: Uint8Array): string {
  const mark = Buffer.from(bytes.subarray(0, 2)).toString('hex');
  return { fffe: 'UTF-16LE', feff: 'UTF-16BE' }[mark] ?? 'UTF-8';
}

function decodeOrRefuse(
  bytes: Uint8Array,
  source: string,
  unchecked: RegExp | undefined,
  remedy: string,
): string {
  const encoding = findEncoding(bytes);
  // The decoder drops the mark.
  const decode = (fatal: boolean) => new TextDecoder(encoding, { fatal }).decode(bytes);
  const valid = tryRead(() => decode(true));
  // With a replacement character for each invalid byte, this shows where they are.
  const text = valid ?? decode(false);
  const checked = unchecked ? text.replace(unchecked, (part) => part.replace(/[^\n]/g, '')) : text;
  const at = checked.search(valid === undefined ? /[\0\uFFFD]/ : /\0/);
  if (at < 0) return text;
  const line = checked.slice(0, at).split('\n').length;
  const cause =
    checked[at] === '\0'
      ? 'a NUL, as in binary data, UTF-32, or UTF-16 without a byte order mark'
      : 'a character in another encoding, such as Windows-1252';
  throw new MesozooError(
    'BAD_ARGUMENT',
    `${source} is not ${encoding} text: line ${line} has ${cause}; ${remedy}`,
  );
}
