/**
 * Machines on a network of their own, all in namespaces: nothing of it is seen from outside, and all ends with this
 * process. The kernel may lack netem, so each link is delayed by wirefilter between two tap devices.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

export interface Outcome {
  readonly code: number | null;
  readonly out: string;
  /** Both streams. */
  readonly all: string;
}

/** Against hanging, not against a slow machine. */
const COMMAND_MS = 180_000;
/** What a machine has for itself; the rest of the files are this one's. */
const OWN_DIRECTORIES = ['/usr/local', '/var/lib', '/etc/systemd/system', '/run'];
const PATH = '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** Runs `setup` behind `command`, and stays until its input ends. */
async function holder(command: readonly string[], setup: string): Promise<ChildProcess> {
  const [program, ...args] = command;
  const child = spawn(program!, [...args, 'bash', '--norc', '-ec', `${setup}; echo; read -r`], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const began = once(child.stdout, 'data').then(() => true);
  if (await Promise.race([began, once(child, 'exit').then(() => false)])) return child;
  throw new Error(`${command.join(' ')} could not do: ${setup}`);
}

async function end(child: ChildProcess | undefined): Promise<void> {
  if (child === undefined || (child.exitCode ?? child.signalCode) !== null) return;
  const ended = once(child, 'exit');
  child.stdin!.end();
  await ended;
}

const networkOf = ({ pid }: ChildProcess) => `--net=/proc/${pid}/ns/net`;
const inNetwork = (held: ChildProcess, script: string) =>
  execFileSync('nsenter', [networkOf(held), 'sh', '-ec', script]);

export class Network {
  readonly directory = mkdtempSync(join(tmpdir(), 'mesozoo-net-'));
  readonly machines: Machine[] = [];
  private readonly held: ChildProcess[] = [];
  private readonly roundTripMs: number;
  private hub: ChildProcess | undefined;

  /** `roundTripMs`: between any two machines. */
  constructor(roundTripMs: number) {
    this.roundTripMs = roundTripMs;
  }

  /** `env`: of all that runs there. */
  async add(name: string, env: Readonly<Record<string, string>> = {}): Promise<Machine> {
    this.hub ??= await this.hold(['unshare', '--net'], 'ip link add hub up type bridge');
    const number = this.machines.length + 1;
    const address = `10.19.0.${number}`;
    const own = await this.hold(['unshare', '--net'], 'ip link set lo up');
    const [near, far, link, bridge] = ['near', 'far', 'link', 'bridge'].map(
      (each) => each + number,
    );
    inNetwork(
      this.hub,
      `ip link add ${bridge} up type bridge
      ip link add ${link} up master ${bridge} type veth peer name eth0 netns ${own.pid}
      ip tuntap add ${near} mode tap; ip link set ${near} up master ${bridge}
      ip tuntap add ${far} mode tap; ip link set ${far} up master hub`,
    );
    inNetwork(own, `ip address add ${address}/24 dev eth0; ip link set eth0 up`);
    const socket = join(this.directory, `switch-${number}`);
    // Both end with their input. A round trip passes two links, each in both directions.
    this.start(['vde_switch', '--hub', '--tap', near!, '--sock', socket]);
    while (!existsSync(join(socket, 'ctl'))) await pause(20);
    this.start(['wirefilter', '-v', `${socket}:tap://${far}`, '-d', String(this.roundTripMs / 4)]);
    const machine = new Machine(name, address, join(this.directory, name), own, env);
    this.machines.push(machine);
    await machine.powerOn();
    return machine;
  }

  async close(): Promise<void> {
    await Promise.all(this.machines.map((machine) => machine.powerOff()));
    for (const child of this.held) child.kill('SIGKILL');
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }

  private async hold(command: readonly string[], setup: string): Promise<ChildProcess> {
    const child = await holder(command, setup);
    this.held.push(child);
    return child;
  }

  private start(command: readonly string[]): void {
    this.held.push(
      spawn('nsenter', [networkOf(this.hub!), ...command], { stdio: ['pipe', 'ignore', 'ignore'] }),
    );
  }
}

export class Machine {
  readonly name: string;
  readonly address: string;
  private readonly directory: string;
  private readonly network: ChildProcess;
  private readonly env: Readonly<Record<string, string>>;
  private init: ChildProcess | undefined;

  constructor(
    name: string,
    address: string,
    directory: string,
    network: ChildProcess,
    env: Machine['env'],
  ) {
    this.name = name;
    this.address = address;
    this.directory = directory;
    this.network = network;
    this.env = env;
    for (const path of [...OWN_DIRECTORIES, '/usr/local/bin', '/home'])
      mkdirSync(this.path(path), { recursive: true });
  }

  /** Where a file of its own is, seen from outside. */
  path(inside: string): string {
    return join(this.directory, inside);
  }

  async powerOn(): Promise<void> {
    const mounts = OWN_DIRECTORIES.filter(existsSync).map(
      (path) => `mount --bind ${this.path(path)} ${path}`,
    );
    // libfaketime names its shared memory by pid, and each machine counts its own.
    mounts.push('mount -t tmpfs shm /dev/shm');
    const unshare = 'unshare --uts --pid --fork --kill-child --mount-proc'.split(' ');
    this.init = await holder(
      ['nsenter', networkOf(this.network), ...unshare],
      [...mounts, `hostname ${this.name}`].join('; '),
    );
    this.mend();
  }

  /** All its processes end at once, and no other machine is told. */
  async powerOff(): Promise<void> {
    this.cut();
    await end(this.init);
  }

  /** Drops all packets between it and `others`, or everybody. */
  cut(...others: readonly Machine[]): void {
    const rule = (side: string) =>
      others.length === 0
        ? ''
        : `ip ${side} { ${others.map(({ address }) => address).join(', ')} }`;
    inNetwork(
      this.network,
      `nft 'table inet cut {
        chain in { type filter hook input priority 0; iifname eth0 ${rule('saddr')} drop; }
        chain out { type filter hook output priority 0; oifname eth0 ${rule('daddr')} drop; }
      }'`,
    );
  }

  mend(): void {
    inNetwork(this.network, 'nft flush ruleset');
  }

  /** A command of the shell, as root in his home. */
  async run(script: string): Promise<Outcome> {
    const namespaces = `/proc/${this.init!.pid}/ns`;
    const enter = ['net', 'uts'].map((kind) => `--${kind}=${namespaces}/${kind}`);
    enter.push(`--mount=${namespaces}/mnt`, `--pid=${namespaces}/pid_for_children`);
    const child = spawn('nsenter', [...enter, 'sh', '-c', `cd && ${script}`], {
      // Groups of tasks would be left in this machine's cgroups at each loss of power.
      env: { PATH, HOME: this.path('/home'), MESOZOO_ISOLATION: 'none', ...this.env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const outcome = { out: '', all: '' };
    child.stdout.on('data', (text) => {
      outcome.out += text;
    });
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text) => {
        outcome.all += text;
      });
    const signal = AbortSignal.timeout(COMMAND_MS);
    const [code] = await once(child, 'close', { signal }).catch(() => [null]);
    return { code, ...outcome };
  }

  /** What it prints. Throws with all that it has said unless it succeeds. */
  async does(script: string): Promise<string> {
    const { code, out, all } = await this.run(script);
    if (code !== 0)
      throw new Error(`${this.name}: ${script.slice(0, 200)}: ${code ?? 'hangs'}\n${all}`);
    return out.trim();
  }
}
