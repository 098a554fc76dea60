/** The index of tasks' ends. Triggers derive it from the records, so it needs no replication. */
export const ENDS_SCHEMA = `
  CREATE TABLE IF NOT EXISTS ends (id, number, term, owner, PRIMARY KEY (id, number)) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS ends_by_number ON ends (number, term, owner);
  CREATE INDEX IF NOT EXISTS ends_by_owner ON ends (owner, number);
  CREATE TRIGGER IF NOT EXISTS ends_added AFTER INSERT ON tasks WHEN json_valid(new.body)
    BEGIN
      INSERT OR IGNORE INTO ends
      SELECT new.id, value ->> 'number', value ->> 'term', new.owner FROM json_each(new.body, '$.ends');
    END;
  CREATE TRIGGER IF NOT EXISTS ends_removed AFTER DELETE ON tasks
    BEGIN DELETE FROM ends WHERE id = old.id; END;`;
