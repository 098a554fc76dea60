/** The command line: `mesozoo COMMAND`. Entered through quick.cjs. */

import { connectCluster } from '../runtime/nats/client-connection.ts';
import type { Interrupt, Surroundings } from './core/context.ts';
import { pipedInput } from './core/input-source.ts';
import { terminalOf } from './core/terminal.ts';
import { type CommandTable, runCommandLine } from './program.ts';
import { placeOf } from './tasks/options/callers-world.ts';

/** One Ctrl-C may arrive twice: from the terminal, and passed on by mesozoo.mjs. */
const SAME_SIGNAL_MS = 300;

const readerGone = new Set<() => void>();

const surroundings: Surroundings = {
  stdout: process.stdout,
  stderr: process.stderr,
  env: process.env,
  place: () => placeOf(process),
  connect: connectCluster,
  // Asked for by few commands: to open standard input takes Node longer than to read most answers.
  get terminal() {
    return terminalOf(process.stdin, process.stdout);
  },
  piped: pipedInput(),
  async readStdin() {
    const pieces: Buffer[] = [];
    for await (const piece of process.stdin) pieces.push(Buffer.from(piece));
    return Buffer.concat(pieces);
  },
  onInterrupt(handler) {
    let lastMs = Number.NEGATIVE_INFINITY;
    const once = (signal: Interrupt) => {
      const nowMs = performance.now();
      if (nowMs - lastMs > SAME_SIGNAL_MS) handler(signal);
      lastMs = nowMs;
    };
    const sigint = () => once('SIGINT');
    const sigterm = () => once('SIGTERM');
    process.on('SIGINT', sigint).on('SIGTERM', sigterm);
    return {
      stop: () => process.off('SIGINT', sigint).off('SIGTERM', sigterm),
    };
  },
  onReaderGone(handler) {
    readerGone.add(handler);
    return { stop: () => readerGone.delete(handler) };
  },
};

// `mesozoo ps | head`: whoever reads has had enough.
for (const stream of [process.stdout, process.stderr])
  stream.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error;
    for (const handler of readerGone) handler();
    readerGone.clear();
    // What they have told the cluster leaves first.
    setImmediate(() => process.exit(process.exitCode ?? 0));
  });

const clusterCommands: CommandTable = {
  up: async () => (await import('./up/commands.ts')).addUp,
  down: async () => (await import('./up/commands.ts')).addDown,
  join: async () => (await import('./commands/cluster/join.ts')).addJoin,
  leave: async () => (await import('./commands/cluster/leave.ts')).addLeave,
};

// No await out here: the bundle is CommonJS.
void runCommandLine(process.argv.slice(2), surroundings, clusterCommands).then((exitCode) => {
  process.exitCode = exitCode;
  // Left to end by itself, Node drops the signal handlers first: a SIGTERM that a command ignores would kill it then.
  process.once('beforeExit', () => process.exit());
});
