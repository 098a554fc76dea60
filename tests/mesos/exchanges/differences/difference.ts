/** An intentional difference from Mesos. The test fails for an entry that matches no recording. */
export interface IntentionalDifference {
  /** Our behaviour, described for users. */
  readonly behaviour: string;
  readonly reason: string;
  /**
   * Matches the report lines that this entry explains: `RECORDING STEP CALL PATH LOCATION:
   * missing|surplus|Mesos …, ours …`.
   */
  readonly pattern: RegExp;
}
