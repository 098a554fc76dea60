/** The programs of ours that run as a process or thread of their own, and how one is started: from its bundle (decision 53). */
import { fileURLToPath } from 'node:url';

export const programSources = {
  coord: 'actors/coord/main.ts',
  master: 'actors/master/main.ts',
  agent: 'actors/agent/main.ts',
  'history-writer': 'runtime/storage/history/writer.ts',
  fetcher: 'runtime/agent/fetcher/worker-main.ts',
  'file-reader': 'runtime/agent/task-files/reader-main.ts',
} as const;

export type ProgramName = keyof typeof programSources;

const pathOf = (file: string) => fileURLToPath(new URL(`../../${file}`, import.meta.url));

/** The file for Node to run, and its first argument. The program sees only the arguments that follow. */
export function programStart(name: ProgramName): readonly [file: string, source: string] {
  return [pathOf('cli/start.cjs'), pathOf(programSources[name])];
}
