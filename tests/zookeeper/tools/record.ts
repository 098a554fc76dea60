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
import { caseGroups } from '../cases/all.ts';
import { runCase, type Transcript } from '../conformance-case.ts';
import { olderTranscripts, recordings } from '../recorded.ts';
import { newerClassPath, startZooKeeper } from '../support/zookeeper-server.ts';

const [filter] = process.argv.slice(2);
const recorded: Record<string, Transcript> = {};
for (const { cases, server: kind = 'permissive' } of caseGroups) {
  const selected = cases.filter(({ name }) => filter === undefined || name.includes(filter));
  if (selected.length === 0) continue;
  const server = await startZooKeeper(kind);
  try {
    for (const testCase of selected) {
      recorded[testCase.name] = await runCase(testCase, server.address).catch((cause: unknown) => {
        throw new Error(`case "${testCase.name}" failed`, { cause });
      });
      if (filter !== undefined)
        process.stdout.write(`${testCase.name}\n  ${recorded[testCase.name]!.join('\n  ')}\n`);
    }
  } finally {
    await server.stop();
  }
}
if (filter === undefined) {
  const isNewer = newerClassPath !== undefined;
  const entries = Object.entries(recorded).filter(
    ([name, transcript]) => !isNewer || !isDeepStrictEqual(transcript, olderTranscripts[name]),
  );
  writeFileSync(
    isNewer ? recordings.newer : recordings.older,
    `${JSON.stringify(Object.fromEntries(entries), undefined, 2)}\n`,
  );
}
