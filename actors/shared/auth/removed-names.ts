/**
 * The names of removed users whose records have expired. They must never count as unknown again:
 * local authentication adds an unknown account as a user, who would own the history of that name,
 * and a principal that is no user has full access.
 *
 * This is a Bloom filter, so that its size is fixed. It never forgets a name. It may contain one
 * that was not added (one in 10^10 after 2,000 removals, one in 500 after 20,000), which only
 * means that an operator has to add that user.
 */
import { hash } from 'node:crypto';
import { z } from 'zod';

const FILTER_BYTES = 32_768;
const BITS_PER_NAME = 9;

/** Data of `/mesozoo/removed-users`. */
const storedFilter = z
  .base64()
  .refine((text) => Buffer.byteLength(text, 'base64') === FILTER_BYTES);

export class RemovedNames {
  private readonly bits: Buffer;

  constructor(bits = Buffer.alloc(FILTER_BYTES)) {
    this.bits = bits;
  }

  /** Throws ZodError. */
  static parse(stored: unknown): RemovedNames {
    return new RemovedNames(Buffer.from(storedFilter.parse(stored), 'base64'));
  }

  /** Stands in for a filter that cannot be read, since any name may have been in it. */
  static createFull(): RemovedNames {
    return new RemovedNames(Buffer.alloc(FILTER_BYTES, 0xff));
  }

  add(name: string): void {
    for (const bit of listBits(name)) this.bits[bit >> 3]! |= 1 << (bit & 7);
  }

  has(name: string): boolean {
    return listBits(name).every((bit) => this.bits[bit >> 3]! & (1 << (bit & 7)));
  }

  toJSON(): string {
    return this.bits.toString('base64');
  }
}

function listBits(name: string): number[] {
  const digest = hash('sha256', name, 'buffer');
  const getBit = (index: number) => digest.readUIntBE(3 * index, 3) % (8 * FILTER_BYTES);
  return Array.from({ length: BITS_PER_NAME }, (_, index) => getBit(index));
}
