/** A Debian 12 guest with systemd and cgroup v2, in User-Mode Linux. See ../README.md. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { afterAll, beforeAll } from 'vitest';
import { buildOptDisk, ensureBase } from './disks.ts';

export type Account = 'root' | 'anna';

export interface CommandResult {
  /** 255 if SSH could not log in, or lost the connection. */
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface GuestOptions {
  /** Default: 2560. */
  readonly memoryMib?: number;
}

/** These timeouts catch hangs. */
const BOOT_TIMEOUT_MS = 600_000;
const WAIT_TIMEOUT_SECONDS = 300;
const CONSOLE_CHARACTERS_MAX = 100_000;
const SSH_OPTIONS = [
  'BatchMode=yes',
  'ConnectTimeout=60',
  'LogLevel=ERROR',
  'StrictHostKeyChecking=no',
  'UserKnownHostsFile=/dev/null',
  // The default key exchange takes seconds of the guest's cpu.
  'KexAlgorithms=curve25519-sha256',
  // A connection to a guest that has rebooted ends with the next packet.
  'ServerAliveInterval=5',
  'ServerAliveCountMax=60',
].flatMap((option) => ['-o', option]);

/** Returns a guest that boots before the first test of the file, and stops after the last. */
export function useGuest(options?: GuestOptions): Guest {
  const guest = new Guest(options);
  beforeAll(() => guest.start());
  afterAll(() => guest.stop());
  return guest;
}

export class Guest {
  /** The end of the console's output, over all boots. */
  consoleText = '';
  readonly #memoryMib: number;
  #key = '';
  /** Descriptors of files that have no name, so that not even kill -9 leaves them behind. */
  #disks: number[] = [];
  #kernel: ChildProcess | undefined;
  #bootId = '';

  constructor({ memoryMib = 2560 }: GuestOptions = {}) {
    this.#memoryMib = memoryMib;
  }

  /** Creates fresh disks and boots. */
  async start(): Promise<void> {
    if (process.getuid?.() !== 0) throw new Error('The guest needs root.');
    const base = await ensureBase();
    this.#key = base.key;
    const directory = mkdtempSync(join(tmpdir(), 'mesozoo-guest-'));
    try {
      const [system, opt, stage] = ['system', 'opt', 'stage'].map((name) => join(directory, name));
      await promisify(execFile)('cp', ['--sparse=always', '--reflink=auto', base.disk, system!]);
      mkdirSync(stage!);
      await buildOptDisk(opt!, stage!);
      this.#disks = [system!, opt!].map((path) => openSync(path, 'r+'));
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
    await this.powerOn();
  }

  /** Ends the guest and frees its disks. */
  async stop(): Promise<void> {
    await this.cutPower();
    for (const disk of this.#disks.splice(0)) closeSync(disk);
  }

  /**
   * Runs a Bash script in a new login session, in the account's home directory, and logs out.
   * Returns its standard output without the last newline. Throws if any of its commands fails.
   */
  async run(account: Account, script: string, input?: Buffer | string): Promise<string> {
    const { exitCode, stdout, stderr } = await this.tryRun(account, `set -e; ${script}`, input);
    if (exitCode === 0) return stdout.replace(/\n$/, '');
    throw new Error(`${account}: "${script}" exited with ${exitCode}:\n${stdout}${stderr}`);
  }

  /** Like `run`, but the script continues after a failed command, and the caller judges the result. */
  async tryRun(account: Account, script: string, input?: Buffer | string): Promise<CommandResult> {
    if (this.#kernel === undefined) throw new Error('The guest is not running.');
    const ssh = spawn('nsenter', [
      ...[`--net=/proc/${this.#kernel.pid}/ns/net`, 'ssh', '-F', 'none', '-i', this.#key],
      ...[...SSH_OPTIONS, `${account}@10.0.2.15`, script],
    ]);
    // A script need not read its input.
    ssh.stdin.on('error', () => undefined).end(input);
    const [stdout, stderr, [exitCode]] = await Promise.all([
      text(ssh.stdout),
      text(ssh.stderr),
      once(ssh, 'close'),
    ]);
    return { exitCode: exitCode ?? 255, stdout, stderr };
  }

  /** Runs `script` and parses its output. */
  async readJson<Result>(account: Account, script: string): Promise<Result> {
    return JSON.parse(await this.run(account, script));
  }

  /**
   * Repeats a shell condition in one login session until it holds, which costs the guest less than
   * `expect.poll` around `run`. Returns the condition's last output.
   */
  waitUntil(account: Account, condition: string): Promise<string> {
    // The guest's clock may be set meanwhile, so the loop counts its rounds.
    return this.run(
      account,
      `for _ in $(seq ${WAIT_TIMEOUT_SECONDS / 2}); do
        if output=$({ ${condition}; } 2>&1); then echo "$output"; exit; fi; sleep 2
      done; echo "$output"; exit 1`,
    );
  }

  /** Copies a file of this host to `target`, where it belongs to `account`. */
  async copy(account: Account, source: string, target: string): Promise<void> {
    await this.run(account, `cat >'${target}'`, readFileSync(source));
  }

  /** Reboots cleanly, and waits until the next boot accepts logins. */
  async reboot(): Promise<void> {
    // The shutdown may close the connection before the command returns.
    await this.tryRun('root', 'systemctl reboot');
    await this.waitForNextBoot();
  }

  /** Kills the guest's kernel. Whatever it has not written to its disks is lost. */
  async cutPower(): Promise<void> {
    const kernel = this.#kernel;
    this.#kernel = undefined;
    if (kernel === undefined || kernel.stdout!.closed) return;
    kernel.kill('SIGKILL');
    // The pipe closes when the guest's last process has ended, and has released the disks.
    await once(kernel, 'close');
  }

  /** Boots from the existing disks, after `cutPower`. */
  async powerOn(): Promise<void> {
    const disks = this.#disks.map((disk) => `/proc/${process.pid}/fd/${disk}`);
    const namespaces = ['--net', '--mount', '--pid', '--fork', '--kill-child'];
    this.#kernel = spawn(
      'setpriv',
      [
        ...['--pdeathsig', 'KILL', 'unshare', ...namespaces, join(import.meta.dirname, 'boot.sh')],
        ...[...disks, String(this.#memoryMib), String(pickCore())],
      ],
      { stdio: ['ignore', 'pipe', 'pipe'] },
    );
    for (const stream of [this.#kernel.stdout!, this.#kernel.stderr!])
      stream.on('data', (data) => {
        this.consoleText = (this.consoleText + data).slice(-CONSOLE_CHARACTERS_MAX);
      });
    await this.waitForNextBoot();
  }

  /** Waits until a boot other than the last known one accepts logins. */
  async waitForNextBoot(): Promise<void> {
    const deadlineMs = performance.now() + BOOT_TIMEOUT_MS;
    const probe = 'test ! -e /run/nologin && cat /proc/sys/kernel/random/boot_id';
    while (performance.now() < deadlineMs && this.#kernel?.exitCode === null) {
      await sleep(2000);
      const { exitCode, stdout } = await this.tryRun('root', probe);
      if (exitCode !== 0 || stdout === this.#bootId) continue;
      this.#bootId = stdout;
      return;
    }
    throw new Error(`The guest did not boot. Its console:\n${this.consoleText.slice(-4000)}`);
  }
}

/** Picks one of the cores that this process may use, so that several guests tend to spread out. */
function pickCore(): number {
  const status = readFileSync('/proc/self/status', 'utf8');
  const [, first, last = first] = /Cpus_allowed_list:\s*(\d+)(?:-(\d+))?/.exec(status)!;
  return randomInt(Number(first), Number(last) + 1);
}
