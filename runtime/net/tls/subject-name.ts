/**
 * Formats a certificate's subject like Java's `X500Principal.getName()` (RFC 2253, most specific
 * part first). The result is the id of the x509 ACL scheme, so it must match exactly.
 */
import { type AsnType, Integer } from 'asn1js';
import { decodeAsn1, getChild, getContent, getTypeId, listChildren } from './asn1.ts';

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

/** The subject follows the serial number, algorithm, issuer and validity. */
const SUBJECT_INDEX = 4;

/** Takes a certificate in DER. Throws RangeError if it is invalid. */
export function formatSubjectName(certificate: Buffer): string {
  const fields = getChild(decodeAsn1(certificate), 0);
  // A version 1 certificate omits the version, and begins with the serial number.
  const offset = getChild(fields, 0) instanceof Integer ? 0 : 1;
  return listChildren(getChild(fields, SUBJECT_INDEX + offset))
    .map((part) => listChildren(part).map(formatAttribute).join('+'))
    .reverse()
    .join(',');
}

function formatAttribute(pair: AsnType): string {
  const id = getTypeId(pair);
  const value = getChild(pair, 1);
  const keyword = keywords[id];
  const text = decodeString(value);
  if (keyword === undefined || text === undefined)
    return `${keyword ?? id}=#${Buffer.from(value.valueBeforeDecodeView).toString('hex')}`;
  return `${keyword}=${escapeValue(text)}`;
}

/** Returns undefined for a value that is not a string type. */
function decodeString(value: AsnType): string | undefined {
  const [tag] = value.valueBeforeDecodeView;
  const content = getContent(value);
  switch (tag) {
    case 0x0c: // UTF8String
      return content.toString('utf8');
    case 0x13: // PrintableString
    case 0x14: // T61String
    case 0x16: // IA5String
    case 0x1b: // GeneralString
      return content.toString('latin1');
    case 0x1e: // BMPString
      return content.swap16().toString('utf16le');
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
