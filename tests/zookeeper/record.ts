/**
 * Plays all rows to a real ZooKeeper and writes its answers down, for machines that have none:
 * `mesozoo run tests/zookeeper/record.ts [PART OF A ROW'S NAME]` (with a part of a name it only prints them).
 * With MESOZOO_ZOOKEEPER_NEWER (zookeeper-server.ts) it writes what that one answers otherwise.
 */
import { writeFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { rowGroups } from './cases/all.ts';
import { olderAnswers, recordings } from './recorded.ts';
import { play, type Transcript } from './row.ts';
import { newerClassPath, startZooKeeper } from './support/zookeeper-server.ts';

const [part] = process.argv.slice(2);
const recorded: Record<string, Transcript> = {};
for (const { rows, server: kind = 'generous' } of rowGroups) {
  const wanted = rows.filter(({ name }) => part === undefined || name.includes(part));
  if (wanted.length === 0) continue;
  const server = await startZooKeeper(kind);
  try {
    for (const row of wanted) {
      recorded[row.name] = await play(row, server.address).catch((cause: unknown) => {
        throw new Error(`"${row.name}" cannot be played`, { cause });
      });
      if (part !== undefined)
        process.stdout.write(`${row.name}\n  ${recorded[row.name]!.join('\n  ')}\n`);
    }
  } finally {
    await server.stop();
  }
}
if (part === undefined) {
  const isNewer = newerClassPath !== undefined;
  const kept = Object.entries(recorded).filter(
    ([name, answers]) => !isNewer || !isDeepStrictEqual(answers, olderAnswers[name]),
  );
  writeFileSync(
    isNewer ? recordings.newer : recordings.older,
    `${JSON.stringify(Object.fromEntries(kept), undefined, 2)}\n`,
  );
}
