import { RecordCipher } from '../shared/auth/record-cipher.ts';
import { Seal } from '../shared/auth/seal.ts';

export function createCipher(digest = 'system:secret'): RecordCipher {
  return new RecordCipher(new Seal(digest));
}
