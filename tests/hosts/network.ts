/**
 * Virtual hosts on a private network, built from Linux namespaces. They are invisible from outside
 * and end with this process. The kernel may lack netem, so wirefilter delays each link between two
 * tap devices.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

export interface CommandResult {
  readonly code: number | null;
  readonly out: string;
  /** stdout and stderr together. */
  readonly all: string;
}

/** Generous: it only catches commands that hang. */
const COMMAND_TIMEOUT_MS = 180_000;
/** The directories that are private to each host. All other files are shared with the real host. */
const PRIVATE_DIRECTORIES = ['/usr/local', '/var/lib', '/etc/systemd/system', '/run'];
const PATH = '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/**
 * Runs `setup` in a shell under `command`. The shell keeps the namespaces alive until its stdin is
 * closed.
 */
async function startNamespaceHolder(
  command: readonly string[],
  setup: string,
): Promise<ChildProcess> {
  const [program, ...args] = command;
  const child = spawn(program!, [...args, 'bash', '--norc', '-ec', `${setup}; echo; read -r`], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const ready = once(child.stdout, 'data').then(() => true);
  if (await Promise.race([ready, once(child, 'exit').then(() => false)])) return child;
  throw new Error(`${command.join(' ')} failed to run: ${setup}`);
}

export async function stopHolder(child: ChildProcess | undefined): Promise<void> {
  if (child === undefined || (child.exitCode ?? child.signalCode) !== null) return;
  const ended = once(child, 'exit');
  child.stdin!.end();
  await ended;
}

const netnsOption = ({ pid }: ChildProcess) => `--net=/proc/${pid}/ns/net`;
const runInNetwork = (holders: ChildProcess, script: string) =>
  execFileSync('nsenter', [netnsOption(holders), 'sh', '-ec', script]);

export class Network {
  readonly directory = mkdtempSync(join(tmpdir(), 'mesozoo-net-'));
  readonly hosts: Host[] = [];
  private readonly holders: ChildProcess[] = [];
  private readonly roundTripMs: number;
  private hub: ChildProcess | undefined;

  /** `roundTripMs` applies between any two hosts. */
  constructor(roundTripMs: number) {
    this.roundTripMs = roundTripMs;
  }

  /** `env` applies to every command on the new host. */
  async add(name: string, env: Readonly<Record<string, string>> = {}): Promise<Host> {
    this.hub ??= await this.hold(['unshare', '--net'], 'ip link add hub up type bridge');
    const number = this.hosts.length + 1;
    const address = `10.19.0.${number}`;
    const namespace = await this.hold(['unshare', '--net'], 'ip link set lo up');
    const bridge = this.roundTripMs === 0 ? 'hub' : await this.addDelayedBridge(number);
    runInNetwork(
      this.hub,
      `ip link add link${number} up master ${bridge} type veth peer name eth0 netns ${namespace.pid}`,
    );
    runInNetwork(namespace, `ip address add ${address}/24 dev eth0; ip link set eth0 up`);
    const host = new Host(name, address, join(this.directory, name), namespace, env);
    this.hosts.push(host);
    await host.powerOn();
    return host;
  }

  async close(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.powerOff()));
    for (const child of this.holders) child.kill('SIGKILL');
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }

  /** Returns the name of a new bridge, whose link to the hub is delayed. */
  private async addDelayedBridge(number: number): Promise<string> {
    const [near, far, bridge] = ['near', 'far', 'bridge'].map((each) => each + number);
    runInNetwork(
      this.hub!,
      `ip link add ${bridge} up type bridge
      ip tuntap add ${near} mode tap; ip link set ${near} up master ${bridge}
      ip tuntap add ${far} mode tap; ip link set ${far} up master hub`,
    );
    const socket = join(this.directory, `switch-${number}`);
    // Both programs exit when their stdin closes. A round trip crosses two links, each in both
    // directions.
    this.start(['vde_switch', '--hub', '--tap', near!, '--sock', socket]);
    while (!existsSync(join(socket, 'ctl'))) await pause(20);
    this.start(['wirefilter', '-v', `${socket}:tap://${far}`, '-d', String(this.roundTripMs / 4)]);
    return bridge!;
  }

  private async hold(command: readonly string[], setup: string): Promise<ChildProcess> {
    const child = await startNamespaceHolder(command, setup);
    this.holders.push(child);
    return child;
  }

  private start(command: readonly string[]): void {
    this.holders.push(
      spawn('nsenter', [netnsOption(this.hub!), ...command], {
        stdio: ['pipe', 'ignore', 'ignore'],
      }),
    );
  }
}

export class Host {
  readonly name: string;
  address: string;
  private readonly directory: string;
  private readonly network: ChildProcess;
  private readonly env: Readonly<Record<string, string>>;
  private init: ChildProcess | undefined;

  constructor(
    name: string,
    address: string,
    directory: string,
    network: ChildProcess,
    env: Host['env'],
  ) {
    this.name = name;
    this.address = address;
    this.directory = directory;
    this.network = network;
    this.env = env;
    for (const path of [...PRIVATE_DIRECTORIES, '/usr/local/bin', '/home'])
      mkdirSync(this.path(path), { recursive: true });
  }

  /** Maps a path in one of the host's private directories to its path on the real host. */
  path(hostPath: string): string {
    return join(this.directory, hostPath);
  }

  /** Like `path`, for any path of a running host, including its own mounts and its /proc. */
  mountedPath(hostPath: string): string {
    return `/proc/${this.init!.pid}/root${hostPath}`;
  }

  async powerOn(): Promise<void> {
    const mounts = PRIVATE_DIRECTORIES.filter(existsSync).map(
      (path) => `mount --bind ${this.path(path)} ${path}`,
    );
    // libfaketime names its shared memory by pid, and each host has its own pid namespace.
    mounts.push('mount -t tmpfs shm /dev/shm');
    const unshare = 'unshare --uts --pid --fork --kill-child --mount-proc'.split(' ');
    this.init = await startNamespaceHolder(
      ['nsenter', netnsOption(this.network), ...unshare],
      [...mounts, `hostname ${this.name}`].join('; '),
    );
    this.heal();
  }

  /** Kills all of the host's processes at once. Other hosts see no connection close. */
  async powerOff(): Promise<void> {
    this.partition();
    await stopHolder(this.init);
  }

  /** Drops all packets between this host and `others`, by default all other hosts. */
  partition(...others: readonly Host[]): void {
    const rule = (side: string) =>
      others.length === 0
        ? ''
        : `ip ${side} { ${others.map(({ address }) => address).join(', ')} }`;
    runInNetwork(
      this.network,
      `nft 'table inet cut {
        chain in { type filter hook input priority 0; iifname eth0 ${rule('saddr')} drop; }
        chain out { type filter hook output priority 0; oifname eth0 ${rule('daddr')} drop; }
      }'`,
    );
  }

  /** Replaces the address, as DHCP does. Open connections get no further packet. */
  changeAddress(address: string): void {
    runInNetwork(this.network, `ip address flush dev eth0; ip address add ${address}/24 dev eth0`);
    this.address = address;
  }

  heal(): void {
    runInNetwork(this.network, 'nft flush ruleset');
  }

  /** Runs a shell command as root, in root's home directory. */
  async run(script: string, timeoutMs = COMMAND_TIMEOUT_MS): Promise<CommandResult> {
    const namespaces = `/proc/${this.init!.pid}/ns`;
    const enter = ['net', 'uts'].map((kind) => `--${kind}=${namespaces}/${kind}`);
    enter.push(`--mount=${namespaces}/mnt`, `--pid=${namespaces}/pid_for_children`);
    const child = spawn('nsenter', [...enter, 'sh', '-c', `cd && ${script}`], {
      // Without this, every power loss would leak the tasks' cgroups on the real host.
      env: { PATH, HOME: this.path('/home'), MESOZOO_ISOLATION: 'none', ...this.env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const result = { out: '', all: '' };
    child.stdout.on('data', (text) => {
      result.out += text;
    });
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text) => {
        result.all += text;
      });
    const signal = AbortSignal.timeout(timeoutMs);
    const [code] = await once(child, 'close', { signal }).catch(() => [null]);
    return { code, ...result };
  }

  /** Returns the command's stdout. Throws with all of its output if it fails. */
  async runOk(script: string, timeoutMs?: number): Promise<string> {
    const { code, out, all } = await this.run(script, timeoutMs);
    if (code !== 0)
      throw new Error(`${this.name}: ${script.slice(0, 200)}: ${code ?? 'hangs'}\n${all}`);
    return out.trim();
  }
}
