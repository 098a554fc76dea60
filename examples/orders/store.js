/** The application's database: its orders, their results, and how far it has read the task ends. */
import { DatabaseSync } from 'node:sqlite';

export const ORDER_COUNT = 1000;

export class Store {
  #database;

  constructor(file) {
    this.#database = new DatabaseSync(file, { timeout: 60_000 });
    this.#database.exec(`
      PRAGMA journal_mode = WAL;
      CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY, quantity INTEGER, task_id TEXT);
      CREATE TABLE IF NOT EXISTS results (order_id TEXT PRIMARY KEY, state TEXT, cents INTEGER);
      CREATE TABLE IF NOT EXISTS consumer (position TEXT NOT NULL);
    `);
  }

  /** Returns undefined until `initialize` has run. */
  readPosition() {
    return this.#database.prepare('SELECT position FROM consumer').get()?.position;
  }

  /** Makes up the orders, and stores the position from which their ends will be read. */
  initialize(position) {
    this.#transact(() => {
      this.#run('INSERT INTO consumer VALUES (?)', position);
      for (let quantity = 1; quantity <= ORDER_COUNT; quantity++)
        this.#run('INSERT INTO orders VALUES (?, ?, NULL)', crypto.randomUUID(), quantity);
    });
  }

  listUnsubmitted() {
    return this.#database.prepare('SELECT id, quantity FROM orders WHERE task_id IS NULL').all();
  }

  markSubmitted(orderId, taskId) {
    this.#run('UPDATE orders SET task_id = ? WHERE id = ?', taskId, orderId);
  }

  /**
   * Stores a result and its position together, so that a crash keeps both or neither. The end of a
   * requeued task replaces its earlier result. For an unknown order, only the position advances.
   */
  saveResult({ orderId, state, cents }, position) {
    this.#transact(() => {
      const sql = 'INSERT OR REPLACE INTO results SELECT id, ?, ? FROM orders WHERE id = ?';
      this.#run(sql, state, cents, orderId);
      this.#run('UPDATE consumer SET position = ?', position);
    });
  }

  /** Returns `{ results, failures, cents }`. */
  summarize() {
    const sql = `SELECT count(*) AS results, count(*) - count(cents) AS failures, total(cents) AS cents
                 FROM results`;
    return this.#database.prepare(sql).get();
  }

  #run(sql, ...values) {
    this.#database.prepare(sql).run(...values);
  }

  #transact(write) {
    this.#database.exec('BEGIN IMMEDIATE');
    try {
      write();
      this.#database.exec('COMMIT');
    } catch (error) {
      this.#database.exec('ROLLBACK');
      throw error;
    }
  }
}
