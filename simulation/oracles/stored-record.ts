import { createCipher } from '#actors/testing/cipher.ts';
import { SYSTEM_DIGEST } from '../core/secret.ts';

const cipher = createCipher(SYSTEM_DIGEST);

/** Parses the record in a znode, and decrypts its variables. */
export function parseRecord<Value extends object>(data: Uint8Array | null): Value {
  return cipher.decrypt(JSON.parse(new TextDecoder().decode(data!)));
}
