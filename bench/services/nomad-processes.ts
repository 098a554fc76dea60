/** Runs Nomad and Traefik in a temporary directory, and stops everything that they have started. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chownSync,
  closeSync,
  copyFileSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  rmSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { registerInterruptCleanup } from '#tests/cluster/interrupt-cleanup.ts';
import { waitFor } from './contender.ts';

/** As root, the three clients would share one cgroup tree, and leave cgroups and mounts behind. */
const nobody = process.getuid!() === 0 ? { uid: 65_534, gid: 65_534 } : undefined;

export class Processes {
  readonly directory = realpathSync(mkdtempSync(join(tmpdir(), 'mesozoo-nomad-')));
  private readonly children = new Map<string, ChildProcess>();

  readonly stop = registerInterruptCleanup(async () => {
    await waitFor("Nomad's processes to exit", () => this.killAll() === 0);
    rmSync(this.directory, { recursive: true, force: true });
  });

  constructor() {
    if (nobody) chownSync(this.directory, nobody.uid, nobody.gid);
  }

  /** Copies a program into the directory, because `nobody` may be unable to reach the original. */
  addProgram(path: string): string {
    const copy = join(this.directory, basename(path));
    copyFileSync(path, copy);
    return copy;
  }

  /** Appends the output to `<name>.log`. */
  start(name: string, [program, ...args]: readonly string[]): void {
    const log = openSync(join(this.directory, `${name}.log`), 'a');
    const env = { PATH: process.env.PATH, HOME: this.directory, TMPDIR: this.directory };
    const options = { ...nobody, env, cwd: this.directory, detached: true };
    this.children.set(name, spawn(program!, args, { ...options, stdio: ['ignore', log, log] }));
    closeSync(log);
  }

  /** Sends SIGKILL, and returns a function that starts the process again. */
  async kill(name: string): Promise<() => void> {
    const child = this.children.get(name)!;
    if (child.kill('SIGKILL')) await once(child, 'exit');
    return () => this.start(name, child.spawnargs);
  }

  /**
   * Executors and tasks outlive their client, so they are found by their program, which is a copy
   * that only this run uses. Returns the number of processes.
   */
  private killAll(): number {
    let killed = 0;
    for (const pid of readdirSync('/proc').map(Number).filter(Number.isInteger))
      try {
        if (!readlinkSync(`/proc/${pid}/exe`).startsWith(`${this.directory}/`)) continue;
        process.kill(pid, 'SIGKILL');
        killed += 1;
      } catch {
        // The process has exited, or belongs to another user.
      }
    return killed;
  }
}
