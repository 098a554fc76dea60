/** Checked access to the values that asn1js decodes. Every function throws RangeError for bad input. */
import { type AsnType, Constructed, fromBER, ObjectIdentifier } from 'asn1js';

export function decodeAsn1(bytes: Uint8Array): AsnType {
  let decoded: ReturnType<typeof fromBER>;
  try {
    // The default limit of 10,000 values would refuse a large trust store.
    decoded = fromBER(bytes, { parseEmbedded: false, maxNodes: bytes.length + 1 });
  } catch (cause) {
    // asn1js returns most errors, but throws for an invalid time.
    throw new RangeError(`invalid ASN.1: ${(cause as Error).message}`, { cause });
  }
  const { offset, result } = decoded;
  if (offset < 0) throw new RangeError(`invalid ASN.1: ${result.error}`);
  return result;
}

export function listChildren(value: AsnType): readonly AsnType[] {
  if (!(value instanceof Constructed)) throw new RangeError('expected an ASN.1 sequence or set');
  return value.valueBlock.value;
}

/** Descends into sequences and sets: the path `0, 5` selects the sixth child of the first child. */
export function getChild(value: AsnType, ...path: readonly number[]): AsnType {
  return path.reduce((parent, index) => {
    const child = listChildren(parent)[index];
    if (child === undefined) throw new RangeError(`missing ASN.1 value at ${path.join('.')}`);
    return child;
  }, value);
}

/** Returns the object id with which a sequence begins, in dotted form such as `2.5.4.3`. */
export function getTypeId(sequence: AsnType): string {
  const id = getChild(sequence, 0);
  if (!(id instanceof ObjectIdentifier)) throw new RangeError('expected an ASN.1 object id');
  return id.getValue();
}

/** Returns the bytes of a value without its tag and length. */
export function getContent({ valueBeforeDecodeView, idBlock, lenBlock }: AsnType): Buffer {
  return Buffer.from(valueBeforeDecodeView.subarray(idBlock.blockLength + lenBlock.blockLength));
}
