/** One script with its directories: `task` on the cluster, `local` for the oracle, `reader` for the rest. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Client } from '#cli/client.ts';
import { pause } from '../harness.ts';

const cli = resolve(import.meta.dirname, '../../../cli');
const LIST_FILES = 'find results -type f -print0 | sort -z | xargs -0 sha256sum';

/** What a reader has received. `files` lists the names and digests in the directory `results`. */
export type Result = Partial<Record<'stdout' | 'stderr' | 'files', Buffer>>;
type Place = 'task' | 'local' | 'reader';

interface RunOptions {
  readonly directory: string;
  readonly client: Client;
  readonly natsUrl: string;
}

/** The test's timeout ends the wait. */
export async function waitUntil(isDone: () => boolean, intervalMs = 50): Promise<void> {
  while (!isDone()) await pause(intervalMs);
}

export class Run {
  /** That of the task. */
  readonly name: string;
  readonly script: string;
  readonly client: Client;
  /** The reader writes the file `stdout` while the script runs. */
  isStreamed = false;
  /** The script's output is not stored, so it cannot write on without its agent. */
  needsAgent = false;
  hasReaderEnded = false;
  private readonly options: RunOptions;
  private readonly children: ChildProcess[] = [];

  constructor(name: string, script: string, options: RunOptions) {
    this.name = name;
    this.script = script;
    this.client = options.client;
    this.options = options;
    for (const place of ['task', 'local', 'reader'] as const) {
      mkdirSync(this.getPath(place), { recursive: true });
      writeFileSync(this.getPath(place, 'script'), script);
    }
  }

  getPath(place: Place, file = ''): string {
    return join(this.options.directory, this.name, place, file);
  }

  /** Starts a shell command. `done` rejects unless it exits with 0. */
  start(place: Place, command: string): { child: ChildProcess; done: Promise<void> } {
    const PATH = `${cli}:${cli}/slurm/bin:${process.env.PATH}`;
    const child = spawn('bash', ['-o', 'pipefail', '-c', command], {
      cwd: this.getPath(place),
      env: { ...process.env, PATH, LC_ALL: 'C', MESOZOO_NATS: this.options.natsUrl },
      stdio: 'ignore',
      detached: true,
    });
    this.children.push(child);
    const done = once(child, 'exit').then(([code]) => {
      const path = this.getPath('reader', 'stderr');
      const errors = existsSync(path) ? readFileSync(path, 'utf8').slice(-500) : '';
      if (code !== 0) throw new Error(`"${command}" has exited with ${code}: ${errors}`);
    });
    done.catch(() => undefined); // Nobody waits for a command that serves until the test ends.
    return { child, done };
  }

  /** Submits a command, by default the script, and returns the task's id. */
  async submit(argv = ['sh', 'script']): Promise<string> {
    const request = { name: this.name, argv, cwd: this.getPath('task') };
    return (await this.client.submit(request)).taskId;
  }

  async findTaskId(): Promise<string> {
    const [task] = await Array.fromAsync(this.client.list({ name: this.name }));
    return task!.taskId;
  }

  /** Resolves with the reader's result or its error. */
  read(reader: (run: Run) => Promise<Result>): Promise<Result | Error> {
    return reader(this)
      .catch((error: Error) => error)
      .finally(() => {
        this.hasReaderEnded = true;
      });
  }

  /** Whether an interruption would now fall into the middle of what the reader gets. */
  isReady(): boolean {
    const hasOutput = !this.isStreamed || this.countBytes('reader', 'stdout') > 0;
    return this.hasReaderEnded || (this.countPauses() > 0 && hasOutput);
  }

  /** Returns how many attempts have reached the script's pause. */
  countPauses(): number {
    return this.countBytes('task', 'paused');
  }

  resume(): void {
    writeFileSync(this.getPath('task', 'resumed'), '');
  }

  hasEnded(): boolean {
    return existsSync(this.getPath('task', 'ended'));
  }

  async listFiles(place: Place): Promise<Buffer> {
    await this.start(place, `mkdir -p results; ${LIST_FILES} >files`).done;
    return readFileSync(this.getPath(place, 'files'));
  }

  /** Both streams are pipes, in which opening /dev/stdout again loses nothing. */
  async runLocally(): Promise<Result> {
    const command = ': >resumed; { sh script | cat >stdout; } 2>&1 | cat >stderr';
    await this.start('local', command).done;
    const read = (file: string) => readFileSync(this.getPath('local', file));
    return { stdout: read('stdout'), stderr: read('stderr'), files: await this.listFiles('local') };
  }

  close(): void {
    this.resume();
    for (const { pid, exitCode, signalCode } of this.children)
      if (exitCode === null && signalCode === null) process.kill(-pid!, 'SIGKILL');
  }

  private countBytes(place: Place, file: string): number {
    return statSync(this.getPath(place, file), { throwIfNoEntry: false })?.size ?? 0;
  }
}
