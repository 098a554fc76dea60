/**
 * Injects crash points into an agent's launch path; loaded with `node --import`. While the file
 * HALT_FILE contains `{taskId, step}`, the agent counts the steps of that task's launch. After the
 * given step it removes the file and stops itself, so that the test can kill it there.
 *
 * The first step writes the task to the journal. Each later step writes to the journal, creates a
 * directory, renames a checkpoint file, or sends to the engine, a wrapper or a custom executor.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { Socket } from 'node:net';
import { promisify } from 'node:util';

const file = process.env.HALT_FILE!;
const steps = new Map<string, number>();
const toNats = new WeakSet<Socket>();

function onStep(written: unknown): void {
  try {
    const { taskId, step } = JSON.parse(fs.readFileSync(file, 'utf8'));
    if (!steps.has(taskId) && !(Array.isArray(written) && holds(written, taskId))) return;
    steps.set(taskId, (steps.get(taskId) ?? 0) + 1);
    if (steps.get(taskId) !== step) return;
    fs.unlinkSync(file);
    process.kill(process.pid, 'SIGSTOP');
  } catch (error) {
    // No halt is requested.
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}

function holds(pieces: unknown[], text: string): boolean {
  return pieces.some((piece) => piece instanceof Uint8Array && Buffer.from(piece).includes(text));
}

type IsStep = (self: Socket, first: string, second: unknown) => boolean;

function count(owner: object, name: string, isStep: IsStep = () => true): void {
  const real = Reflect.get(owner, name);
  Reflect.set(owner, name, function (this: Socket, ...args: [string, unknown]) {
    const counts = isStep(this, ...args);
    const result = real.apply(this, args);
    if (counts) onStep(args[1]);
    return result;
  });
}

/** The journal is written in the thread pool, so the step ends when the write has completed. */
function countJournalWrites(): void {
  const write = promisify(fs.writev);
  Reflect.set(fs.writev, promisify.custom, async (...args: [number, Uint8Array[], number]) => {
    const result = await write(...args);
    onStep(args[1]);
    return result;
  });
}

if (process.argv.some((word) => word.endsWith('agent/main.ts'))) {
  countJournalWrites();
  count(fs, 'renameSync');
  count(fs, 'mkdirSync', (_, path) => !fs.existsSync(path));
  count(Socket.prototype, '_writeGeneric', (socket, _, written) => {
    // Ignore writes to NATS: pings come at any time, and would shift the step numbers.
    if (holds([written], 'PUB mz.')) toNats.add(socket);
    return !socket.connecting && !toNats.has(socket);
  });
  syncBuiltinESMExports();
}
