/**
 * Formats a certificate's subject like Java's `X500Principal.getName()` (RFC 2253, most specific
 * part first). The result is the id of the x509 ACL scheme, so it must match exactly.
 */
import {
  type DerValue,
  decodeObjectId,
  getDerChild,
  parseDerValue,
  parseDerValues,
} from './der.ts';

/** RFC 2253, section 2.3. Any other attribute type is written as its OID. */
const keywords: Readonly<Record<string, string>> = {
  '2.5.4.3': 'CN',
  '2.5.4.7': 'L',
  '2.5.4.8': 'ST',
  '2.5.4.10': 'O',
  '2.5.4.11': 'OU',
  '2.5.4.6': 'C',
  '2.5.4.9': 'STREET',
  '0.9.2342.19200300.100.1.25': 'DC',
  '0.9.2342.19200300.100.1.1': 'UID',
};

/** Version 1 certificates omit the version field, which is tagged [0]. */
const VERSION_TAG = 0xa0;
/** The subject follows the serial number, algorithm, issuer and validity. */
const SUBJECT_INDEX = 4;

/** Takes a certificate in DER. Throws RangeError if it is invalid. */
export function formatSubjectName(certificate: Buffer): string {
  const fields = parseDerValues(getDerChild(parseDerValue(certificate), 0).content);
  const offset = fields[0]?.tag === VERSION_TAG ? 1 : 0;
  const subject = fields[SUBJECT_INDEX + offset];
  if (subject === undefined) throw new RangeError('the certificate has no subject');
  return parseDerValues(subject.content)
    .map((part) => parseDerValues(part.content).map(formatAttribute).join('+'))
    .reverse()
    .join(',');
}

function formatAttribute(pair: DerValue): string {
  const id = decodeObjectId(getDerChild(pair, 0));
  const value = getDerChild(pair, 1);
  const keyword = keywords[id];
  const text = decodeString(value);
  if (keyword === undefined || text === undefined)
    return `${keyword ?? id}=#${value.encoded.toString('hex')}`;
  return `${keyword}=${escapeValue(text)}`;
}

/** Returns undefined for a value that is not a string type. */
function decodeString({ tag, content }: DerValue): string | undefined {
  switch (tag) {
    case 0x0c: // UTF8String
      return content.toString('utf8');
    case 0x13: // PrintableString
    case 0x14: // T61String
    case 0x16: // IA5String
    case 0x1b: // GeneralString
      return content.toString('latin1');
    case 0x1e: // BMPString
      return Buffer.from(content).swap16().toString('utf16le');
    default:
      return undefined;
  }
}

function escapeValue(text: string): string {
  return text
    .replace(/[,=+<>#;"\\]/g, '\\$&')
    .replaceAll('\0', '\\00')
    .replace(/^ +| +$/g, (spaces) => '\\ '.repeat(spaces.length));
}
