/** A connection to the history's file, which prepares each statement once. */
import { DatabaseSync, type SQLInputValue, type StatementSync } from 'node:sqlite';

export class Connection extends DatabaseSync {
  private readonly statements = new Map<string, StatementSync>();

  sql(text: string): StatementSync {
    if (!this.statements.has(text)) this.statements.set(text, this.prepare(text));
    return this.statements.get(text)!;
  }

  rows<Row>(text: string, ...values: SQLInputValue[]): Row[] {
    return this.sql(text)
      .all(...values)
      .map((row) => ({ ...row }) as Row);
  }

  /** Returns the first column of the first row, or 0 if there is none. */
  readNumber(text: string, ...values: SQLInputValue[]): number {
    return Number(Object.values(this.sql(text).get(...values) ?? {})[0] ?? 0);
  }

  /** Readers need one too: between two queries, the writer may move a record to another table. */
  transact<Result>(run: () => Result, mode: 'DEFERRED' | 'IMMEDIATE' = 'DEFERRED'): Result {
    this.sql(`BEGIN ${mode}`).run();
    try {
      const result = run();
      this.sql('COMMIT').run();
      return result;
    } finally {
      if (this.isTransaction) this.exec('ROLLBACK');
    }
  }
}
