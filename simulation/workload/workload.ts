/** A load on the simulated cluster, with its completion condition and its final checks. */
export interface Workload {
  /** Stops new requests. */
  stopIssuing(): void;
  /**
   * Called repeatedly in the recovery phase, to issue requests that must succeed without faults.
   */
  probe(): void;
  /** Whether all requests have completed. */
  isDone(): boolean;
  /** Describes what has not completed yet. */
  describeIncomplete(): string;
  /** Compares the clients' records with the oracles at the end of the run. */
  check(): void;
}
