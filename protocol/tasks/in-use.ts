/** What the leader tells replicas and agents before they delete anything by age (decision 161). */

/** Inclusive ranges of task numbers, ascending and disjoint. Elements have their array's number. */
export type NumberRanges = readonly (readonly [first: number, last: number])[];

/** The time of a process that has no reason to doubt its clock. */
export interface ClockReport {
  readonly wallMs: number;
  /** The clock has been watched for a day, and is not on probation. */
  readonly isProven: boolean;
}

export function includesNumber(ranges: NumberRanges, number: number): boolean {
  return ranges.some(([first, last]) => first <= number && number <= last);
}
