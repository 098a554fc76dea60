/**
 * Runs all cases against a real ZooKeeper and records the transcripts, for hosts that have no
 * ZooKeeper.
 *
 * Usage: `mesozoo run tests/zookeeper/tools/record.ts [FILTER]`. With a filter, only prints the cases
 * whose name contains it. With MESOZOO_ZOOKEEPER_NEWER (see zookeeper-server.ts), records only
 * where the newer version differs.
 */
import { writeFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { rowGroups } from '../cases/all.ts';
import { olderAnswers, recordings } from '../recorded.ts';
import { play, type Transcript } from '../row.ts';
import { newerClassPath, startZooKeeper } from '../support/zookeeper-server.ts';

const [part] = process.argv.slice(2);
const recorded: Record<string, Transcript> = {};
for (const { rows, server: kind = 'permissive' } of rowGroups) {
  const wanted = rows.filter(({ name }) => part === undefined || name.includes(part));
  if (wanted.length === 0) continue;
  const server = await startZooKeeper(kind);
  try {
    for (const row of wanted) {
      recorded[row.name] = await play(row, server.address).catch((cause: unknown) => {
        throw new Error(`case "${row.name}" failed`, { cause });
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
