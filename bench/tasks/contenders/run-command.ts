/** Runs a command as a user would, and measures its wall and cpu time. */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const program = fileURLToPath(new URL('../../../cli/mesozoo', import.meta.url));

export interface CommandCost {
  /** Time from spawn to exit. */
  readonly wallMs: number;
  /** User and system time of the command and its descendants. */
  readonly cpuMs: number;
  readonly stdout: string;
}

/** Runs the mesozoo CLI. Throws if it fails. */
export function runCommand(natsUrl: string, ...args: string[]): Promise<CommandCost> {
  return runProgram([program, ...args], { MESOZOO_NATS: natsUrl });
}

/** Runs any program, with `env` added to the environment. Throws if it fails. */
export async function runProgram(
  argv: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<CommandCost> {
  // Node does not report a child's cpu time, but bash does, with millisecond precision.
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
  if (code !== 0) throw new Error(`${argv.join(' ')} exited with status ${code}: ${text.stderr}`);
  const [user, system] = text.stderr.trim().split('\n').at(-1)!.split(' ').map(Number);
  return { wallMs, cpuMs: (user! + system!) * 1000, stdout: text.stdout };
}

/** Writes the tasks to a temporary job file and calls `use` with its path. */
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
