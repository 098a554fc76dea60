/** Finds the processes that a test run has left behind, by a variable that they have inherited. */
import { randomUUID } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';

/** Some processes exit by themselves once they notice that their parent is gone. */
const EXIT_TIMEOUT_MS = 15_000;
const POLL_INTERVAL_MS = 250;

/** The variable to add to the environment of each step. */
export const runMarker = { TEST_RUN_ID: randomUUID() };

/** Kills the marked processes that do not exit in time, and returns their command lines. */
export async function killLeftoverProcesses() {
  const deadlineMs = performance.now() + EXIT_TIMEOUT_MS;
  while (listMarkedPids().length > 0 && performance.now() < deadlineMs)
    await pause(POLL_INTERVAL_MS);
  return listMarkedPids().map((pid) => {
    const commandLine = readProcessFile(pid, 'cmdline').replaceAll('\0', ' ');
    try {
      process.kill(Number(pid), 'SIGKILL');
    } catch {
      // The process has exited meanwhile.
    }
    return commandLine;
  });
}

function listMarkedPids() {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .filter((pid) => readProcessFile(pid, 'environ').includes(runMarker.TEST_RUN_ID));
}

/** Returns an empty text for a process that has exited or belongs to another account. */
function readProcessFile(pid, name) {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8');
  } catch {
    return '';
  }
}
