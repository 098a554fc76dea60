/** Entry point of `mesozoo COMMAND`, loaded by the launcher. */

import { isUtf8 } from 'node:buffer';
import { fstatSync, readFileSync, statSync } from 'node:fs';
import { raiseAddressTimeout } from '#runtime/basics/address-timeout.ts';
import { isHostStopping } from '#runtime/basics/host-state.ts';
import { connectCluster } from '#runtime/nats/client-connection.ts';
import { expectBulkData } from '#runtime/process/v8-flags.ts';
import type { Interrupt, Platform } from './core/context.ts';
import { exitCodes } from './core/exit-codes.ts';
import { openPipedInput } from './core/input-source.ts';
import { exitOnOutputError } from './core/output-errors.ts';
import { createTerminal } from './core/terminal.ts';
import { type CommandTable, runCommandLine } from './program.ts';
import { getWorkingDirectory } from './tasks/options/submit-environment.ts';

/** One Ctrl-C may arrive twice: from the terminal, and forwarded by the launcher. */
const SAME_SIGNAL_MS = 300;

const BULK_COMMANDS = ['submit', 'logs', 'attach', 'exec', 'cp', 'forward', 'srun'];

const outputClosed = new Set<() => void>();

const platform: Platform = {
  stdout: process.stdout,
  stderr: process.stderr,
  isStdoutDiscarded() {
    const stdout = fstatSync(process.stdout.fd);
    return stdout.isCharacterDevice() && stdout.rdev === statSync('/dev/null').rdev;
  },
  env: process.env,
  workingDirectory: () => getWorkingDirectory(process),
  connect: connectCluster,
  // Lazy, because opening stdin takes Node longer than most requests, and few commands need it.
  get terminal() {
    return createTerminal(process.stdin, process.stdout);
  },
  piped: openPipedInput(),
  openStdin: () => process.stdin,
  onInterrupt(handler) {
    let lastMs = Number.NEGATIVE_INFINITY;
    const handleOnce = (signal: Interrupt) => {
      const nowMs = performance.now();
      if (nowMs - lastMs > SAME_SIGNAL_MS) handler(signal);
      lastMs = nowMs;
    };
    const sigint = () => handleOnce('SIGINT');
    // A host's shutdown is no request to kill a task, so it acts like a terminal that closes.
    const sigterm = () =>
      isHostStopping() ? process.kill(process.pid, 'SIGHUP') : handleOnce('SIGTERM');
    process.on('SIGINT', sigint).on('SIGTERM', sigterm);
    return {
      stop: () => process.off('SIGINT', sigint).off('SIGTERM', sigterm),
    };
  },
  onOutputClosed(handler) {
    outputClosed.add(handler);
    return { stop: () => outputClosed.delete(handler) };
  },
};

// Every account of the host can read a process's arguments, which the title overwrites.
const commandLine = process.argv.slice(2).join('\0');
const masked = commandLine.replace(/(?<=--nats[=\0])[^\0]*@/g, '***@');
if (masked !== commandLine) process.title = `mesozoo ${masked.replaceAll('\0', ' ')}`;

const [commandName, slurmCommandName = 'mesozoo'] = process.argv.slice(2);
exitOnOutputError(commandName === 'slurm' ? slurmCommandName : 'mesozoo', () => {
  for (const handler of outputClosed) handler();
  outputClosed.clear();
});

if (process.argv.slice(2, 4).some((word) => BULK_COMMANDS.includes(word))) expectBulkData();

const clusterCommands: CommandTable = {
  up: async () => (await import('./up/commands.ts')).addUp,
  down: async () => (await import('./up/commands.ts')).addDown,
  join: async () => (await import('./commands/cluster/join.ts')).addJoin,
  leave: async () => (await import('./commands/cluster/leave.ts')).addLeave,
};

raiseAddressTimeout();

// Node replaces the bytes of an argument that are not UTF-8, so a file's name would become another.
if (commandLine.includes('\uFFFD') && !isUtf8(readFileSync('/proc/self/cmdline'))) {
  const word = process.argv.slice(2).findIndex((one) => one.includes('\uFFFD')) + 1;
  process.stderr.write(
    `mesozoo: argument ${word} is not UTF-8 text: use a UTF-8 locale, or rename the file that it names\n`,
  );
  process.exit(exitCodes.usage);
}

// No top-level await: the bundle is CommonJS.
void runCommandLine(process.argv.slice(2), platform, clusterCommands).then((exitCode) => {
  // A command may have printed an error, and gone on.
  if (exitCode !== 0) process.exitCode = exitCode;
  // On a natural exit Node removes the signal handlers first, so a SIGTERM that the command ignores
  // would kill it.
  process.once('beforeExit', () => process.exit());
});
