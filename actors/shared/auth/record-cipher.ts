/**
 * Encrypts the private fields of a record on its way to a znode, the history or an agent's journal,
 * and decrypts them when it is read. They are stored together in the record's field `encrypted`.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import { hasPrivateFields, restorePrivateFields, splitPrivateFields } from './private-fields.ts';
import { measureSealedText, type Seal } from './seal.ts';

export class RecordCipher {
  /** Whether a record was read with its private fields in the clear, as releases up to 1.4 wrote them. */
  hasSeenClearRecord = false;
  private readonly seal: Seal;
  /** Consecutive tasks often have the same variables. */
  private last: { readonly text: string; readonly encrypted: string } | undefined;

  constructor(seal: Seal) {
    this.seal = seal;
  }

  /** Returns the record as it is to be stored: itself, if there is nothing to encrypt. */
  encrypt<Value extends object>(record: Value): Value {
    const { rest, fields } = splitPrivateFields(record);
    if (fields.length === 0) return record;
    const text = JSON.stringify(fields);
    if (this.last?.text !== text) this.last = { text, encrypted: this.seal.sealText(text) };
    return { ...rest, encrypted: this.last.encrypted };
  }

  /** Takes over a record that has just been decoded. Throws if it is damaged. */
  decrypt<Value extends object>(stored: Value): Value {
    if (!('encrypted' in stored)) {
      this.hasSeenClearRecord ||= hasPrivateFields(stored);
      return stored;
    }
    const { encrypted, ...record } = stored;
    const { last, seal } = this;
    const text = last && last.encrypted === encrypted ? last.text : seal.unsealText(`${encrypted}`);
    if (text === undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        'its variables are damaged, or were encrypted with the secret of another cluster',
      );
    restorePrivateFields(record, JSON.parse(text));
    return record as Value;
  }

  /** Returns the stored form of a request's hash, against which nobody can test a guessed password. */
  keyDigest(digest: string): string {
    return this.seal.deriveName(`digest ${digest}`);
  }
}

/** Returns the size of a record's JSON once its private fields are encrypted. */
export function measureEncrypted(record: object): number {
  const { rest, fields } = splitPrivateFields(record);
  if (fields.length === 0) return Buffer.byteLength(JSON.stringify(record));
  const restBytes = Buffer.byteLength(JSON.stringify({ ...rest, encrypted: '' }));
  return restBytes + measureSealedText(JSON.stringify(fields));
}
