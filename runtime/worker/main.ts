/**
 * The program of a service with `functions`: `main.ts GRACE_MS CONCURRENCY FILE…`. It loads the
 * files, and hosts the worker's protocol (actors/worker/).
 */

import { writeFileSync } from 'node:fs';
import { CallWorker, type WorkerHost } from '#actors/worker/call-worker.ts';
import { WORKER_READY_FILE } from '#protocol/services/spec/worker-command.ts';
import { systemClock } from '../basics/clock.ts';
import { disableFastApiCalls } from '../process/v8-flags.ts';
import { listenForAgent } from './agent-socket.ts';
import { currentCall, FunctionRunner } from './function-runner.ts';
import { createJournal, recordStarted, recordTimedOut } from './journal.ts';
import {
  buildDeclaration,
  DefinitionError,
  loadFunctions,
  loadTypeScriptAsModules,
  providePackages,
} from './loader.ts';
import { Watchdog } from './watchdog.ts';

async function main([grace, concurrency, ...files]: string[], sandbox: string): Promise<void> {
  disableFastApiCalls();
  const graceMs = Number(grace);
  const journal = openJournal(sandbox);
  providePackages();
  loadTypeScriptAsModules();
  const functions = await loadFunctions(files);
  const declaration = buildDeclaration(functions.values(), Number(concurrency));
  const flush = () => worker.flush();
  const host: WorkerHost = {
    clock: systemClock,
    recordStarted: (sequence) => recordStarted(journal, sequence),
    recordTimedOut: (sequence) => recordTimedOut(journal, sequence),
    start: (assignment) => runner.start(assignment),
    abort: (sequence, cause) => runner.abort(sequence, cause),
    requestFlush: () => setImmediate(flush),
    onAccepted: () => writeFileSync(`${sandbox}/${WORKER_READY_FILE}`, ''),
    exit: (failure) => {
      process.off('exit', flush);
      exit(failure);
    },
  };
  const worker = new CallWorker(host, { declaration, graceMs });
  const watchdog = new Watchdog({ journal, graceMs }, () => currentCall.getStore());
  const runner = new FunctionRunner(functions, worker, watchdog);
  runner.capture('stdout');
  runner.capture('stderr');
  process.on('SIGTERM', () => worker.stop());
  // One function may end the process in the tick in which others have returned.
  process.on('exit', flush);
  listenForAgent(sandbox, worker);
}

function openJournal(sandbox: string): number {
  try {
    return createJournal(`${sandbox}/report`);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    throw new DefinitionError(
      'a worker needs the name "report" at the top of its sandbox: rename the file or directory that has it',
    );
  }
}

function exit(failure: string | undefined): never {
  if (failure !== undefined) console.error(`mesozoo: ${failure}`);
  process.exit(failure === undefined ? 0 : 1);
}

main(process.argv.slice(2), process.env.MESOZOO_SANDBOX!).catch((error: unknown) => {
  if (error instanceof DefinitionError) exit(error.message);
  // Node prints the line of a syntax error only if nothing catches it.
  process.nextTick(() => {
    throw error;
  });
});
