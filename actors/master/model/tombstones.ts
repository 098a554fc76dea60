/** The records of removed users, or of gone agents. See leadership/tombstone-collector.ts. */
export interface TombstoneTable<Name extends string> {
  /** `unusedSinceMs` is a trusted time. It is absent while something names the record. */
  listTombstones(): [Name, { readonly unusedSinceMs?: number | undefined }][];
  setUnusedSince(name: Name, unusedSinceMs: number | undefined): void;
  expire(name: Name): void;
}
