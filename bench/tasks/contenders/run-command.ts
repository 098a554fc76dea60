/** Runs the command line as people do, and says what it cost. */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const program = fileURLToPath(new URL('../../../cli/mesozoo', import.meta.url));

export interface CommandCost {
  /** From the start to the exit. */
  readonly wallMs: number;
  /** Of the command and all that it started, user and system. */
  readonly cpuMs: number;
  readonly stdout: string;
}

/** Throws when the command fails. */
export function runCommand(natsUrl: string, ...args: string[]): Promise<CommandCost> {
  return runProgram([program, ...args], { MESOZOO_NATS: natsUrl });
}

/** The same of any program; `env` is added to the environment. */
export async function runProgram(
  argv: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<CommandCost> {
  // Node does not tell what a child has used; bash does, to the millisecond.
  const script = 'TIMEFORMAT="%U %S"; time "$0" "$@"';
  const startedMs = performance.now();
  const child = spawn('bash', ['-c', script, ...argv], {
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const text = { stdout: '', stderr: '' };
  for (const stream of ['stdout', 'stderr'] as const)
    child[stream].setEncoding('utf8').on('data', (data: string) => {
      text[stream] += data;
    });
  const code = await new Promise((resolve) => child.on('close', resolve));
  const wallMs = performance.now() - startedMs;
  if (code !== 0) throw new Error(`${argv.join(' ')} ended with ${code}: ${text.stderr}`);
  const [user, system] = text.stderr.trim().split('\n').at(-1)!.split(' ').map(Number);
  return { wallMs, cpuMs: (user! + system!) * 1000, stdout: text.stdout };
}

/** Calls `use` with the path of a job file of these tasks. */
export async function withJob<Result>(
  tasks: readonly object[],
  use: (path: string) => Promise<Result>,
): Promise<Result> {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
  const path = join(directory, 'job.json');
  writeFileSync(path, JSON.stringify({ tasks }));
  try {
    return await use(path);
  } finally {
    rmSync(directory, { recursive: true });
  }
}
