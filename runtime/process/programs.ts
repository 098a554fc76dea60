/**
 * The programs that run as a separate process or worker thread. Each is started from its bundle
 * (docs/design/actors.md#idle-memory).
 */
import { fileURLToPath } from 'node:url';

export const programSources = {
  coord: 'actors/coord/main.ts',
  master: 'actors/master/main.ts',
  agent: 'actors/agent/main.ts',
  'history-writer': 'runtime/storage/history/writer.ts',
  'source-store': 'runtime/storage/sources/thread.ts',
  fetcher: 'runtime/agent/fetcher/worker-main.ts',
  'file-reader': 'runtime/agent/file-readers/reader-main.ts',
  ingress: 'runtime/ingress/main.ts',
  proxy: 'runtime/proxy/main.ts',
  worker: 'runtime/worker/main.ts',
  'worker-watchdog': 'runtime/worker/watchdog-main.ts',
} as const;

export type ProgramName = keyof typeof programSources;

const resolveFromRoot = (file: string) => fileURLToPath(new URL(`../../${file}`, import.meta.url));

/**
 * Returns the file for Node to run and its first argument. The program sees only the arguments
 * after these.
 */
export function getProgramArgs(name: ProgramName): readonly [file: string, source: string] {
  return [resolveFromRoot('cli/launcher/run-server.cjs'), resolveFromRoot(programSources[name])];
}
