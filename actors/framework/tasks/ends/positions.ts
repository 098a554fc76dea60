/**
 * Converts between the numbers of ends and their public positions
 * (docs/design/tasks.md#positions-of-ends). A *term* is the range of numbers that one leader has
 * assigned, and has a random id. A position contains that id, so it is not valid in another
 * cluster, or in data that have lost its end and reused the number.
 */

import type { BundledDeps, WriteGroup } from '#actors/client/system/bundled-framework.ts';
import { RecordStore, ROOT } from '#actors/client/system/record-store.ts';
import type { RecordReader } from '#actors/client/tree-reader.ts';
import { requireValid } from '#protocol/core/checks.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { storedEndTerms } from '#protocol/znodes/stored-records.ts';

/** About 35 KB. A leader under which no task ends has no term. */
const TERMS_MAX = 1000;
const TERM_ID_BYTES = 5;
const NUMBER_DIGITS = 12;
const REMEDY = 'continue after "oldest", and look up the tasks whose ends you still await';

/** The data of `/mesozoo/end-terms`. */
interface TermsNode {
  /** A part of every position. A restore or a recovery replaces it. */
  readonly restoreId: string;
  /** Oldest first. Each lasts until the `first` number of the next. */
  terms: readonly { readonly id: string; readonly first: number }[];
}

export class EndPositions {
  private readonly deps: Pick<BundledDeps, 'ports' | 'acl'>;
  private node: TermsNode = { restoreId: '', terms: [] };
  private ownTerm: string | undefined;
  private readonly record = new RecordStore(treePaths.endTerms);

  constructor(deps: Pick<BundledDeps, 'ports' | 'acl'>) {
    this.deps = deps;
  }

  /** The lowest number that has a position; undefined before the first term. */
  get oldest(): number | undefined {
    return this.node.terms[0]?.first;
  }

  get newestTermStart(): number {
    return this.node.terms.at(-1)?.first ?? 0;
  }

  recover(reader: RecordReader): void {
    this.record.recover(reader, ROOT, (stored) => {
      this.node = requireValid(stored, storedEndTerms) as TermsNode;
    });
  }

  /** Returns the id of this leader's term, which the first call begins after the number `last`. */
  claimTerm(last: number): string {
    if (this.ownTerm !== undefined) return this.ownTerm;
    const id = Buffer.from(this.deps.ports.random.bytes(TERM_ID_BYTES)).toString('hex');
    // The first term also has the position before its first end.
    const first = this.oldest === undefined ? last : last + 1;
    this.node.terms = [...this.node.terms, { id, first }].slice(-TERMS_MAX);
    this.ownTerm = id;
    this.record.put(ROOT, this.node);
    return id;
  }

  findTerm(number: number): string | undefined {
    return this.node.terms.findLast(({ first }) => first <= number)?.id;
  }

  format(number: number): string {
    const digits = String(number).padStart(NUMBER_DIGITS, '0');
    return `${digits}-${this.findTerm(number)}${this.node.restoreId}`;
  }

  /** Returns a number up to `last`. Throws POSITION_EXPIRED or POSITION_INVALID. */
  parse(position: string, last: number): number {
    const number = Number(position.slice(0, NUMBER_DIGITS));
    if (this.findTerm(number) === undefined) throw describeExpired(position);
    if (number <= last && position === this.format(number)) return number;
    // A deposed leader does not know its successor's positions. The refusal waits for this write,
    // which only the real leader can commit.
    this.record.put(ROOT, this.node);
    throw new MesozooError(
      'POSITION_INVALID',
      `the position ${position} is from another cluster, or from before this one was restored: ${REMEDY}`,
    );
  }

  /** Must be written before the ends of a new term. */
  takeChanges(): WriteGroup[] {
    return this.record.takeChanges(this.deps.acl);
  }
}

export function describeExpired(position: string): MesozooError {
  return new MesozooError(
    'POSITION_EXPIRED',
    `some ends after the position ${position} are no longer retained (see "mesozoo status history"): ${REMEDY}`,
  );
}
