/** Controls one container of the cluster through Docker. */
import { spawnSync } from 'node:child_process';
import type { ContainerRuntimeClient } from 'testcontainers';
import { pause } from '../../cluster/harness.ts';

/**
 * A graceful stop finishes pending requests and gives NATS a second to flush, which takes longer on
 * a busy host. A process that exceeds this grace period has a bug.
 */
const GRACE_SECONDS = 20;
const PAUSE_ATTEMPTS = 20;

type Dockerode = ContainerRuntimeClient['container']['dockerode'];
export type Direction = 'in' | 'out';

const chains: Readonly<Record<Direction, string>> = { in: 'INPUT', out: 'OUTPUT' };

export interface ContainerState {
  readonly running: boolean;
  readonly health: string | undefined;
  readonly pid: number;
}

export class Service {
  /** The service's name in docker-compose.yml. */
  readonly name: string;
  private readonly client: ContainerRuntimeClient;
  private readonly container: ReturnType<Dockerode['getContainer']>;
  private readonly network: string;

  constructor(name: string, id: string, network: string, client: ContainerRuntimeClient) {
    this.name = name;
    this.network = network;
    this.client = client;
    this.container = client.container.getById(id);
  }

  /** Sends SIGTERM, and SIGKILL after the grace period. */
  async stop(): Promise<void> {
    await this.container.stop({ t: GRACE_SECONDS });
  }

  async start(): Promise<void> {
    await this.container.start();
  }

  async kill(): Promise<void> {
    await this.container.kill();
  }

  /**
   * Skips the rest of Docker's restart backoff. Does nothing if the container is running: one that
   * has just started would miss a SIGTERM that arrives before its process 1 handles signals, and
   * would be killed after the grace period (exit code 137).
   */
  async skipRestartBackoff(): Promise<void> {
    const { State } = await this.container.inspect();
    if (State.Restarting) await this.container.restart({ t: GRACE_SECONDS });
  }

  /**
   * Retries, because runc fails with "unable to freeze" when processes start and exit faster than
   * it can freeze them, as an agent's tasks do.
   */
  async pause(): Promise<void> {
    for (let attempt = 1; ; attempt++)
      try {
        await this.container.pause();
        return;
      } catch (error) {
        if (attempt === PAUSE_ATTEMPTS || !String(error).includes('unable to freeze')) throw error;
        await pause(500);
      }
  }

  async unpause(): Promise<void> {
    await this.container.unpause();
  }

  async disconnect(): Promise<void> {
    await this.client.network.getById(this.network).disconnect({ Container: this.container.id });
  }

  async connect(): Promise<void> {
    await this.client.network
      .getById(this.network)
      .connect({ Container: this.container.id, EndpointConfig: { Aliases: [this.name] } });
  }

  /** Silently drops all incoming or all outgoing packets. */
  async dropPackets(direction: Direction): Promise<void> {
    await this.firewall('-A', direction);
  }

  async restorePackets(direction: Direction): Promise<void> {
    await this.firewall('-D', direction);
  }

  async inspect(): Promise<ContainerState> {
    const { State } = await this.container.inspect();
    return { running: State.Running, health: State.Health?.Status, pid: State.Pid };
  }

  /** Runs a shell command in the container. Throws with its output if it fails. */
  async run(command: string): Promise<string> {
    const result = await this.client.container.exec(this.container, ['sh', '-c', command]);
    if (result.exitCode !== 0)
      throw new Error(
        `${this.name}: "${command}" exited with ${result.exitCode}: ${result.output}`,
      );
    return result.output;
  }

  /** Returns the last lines of the container's log. */
  async log(lines: number): Promise<string> {
    const bytes = await this.container.logs({ stdout: true, stderr: true, tail: lines });
    return bytes.toString('utf8');
  }

  /**
   * Runs the host's iptables in the container's network namespace, so that the image needs no
   * tools.
   */
  private async firewall(action: '-A' | '-D', direction: Direction): Promise<void> {
    const { pid } = await this.inspect();
    const interfaceFlag = direction === 'in' ? '-i' : '-o';
    const rule = [action, chains[direction], interfaceFlag, 'eth+', '-j', 'DROP'];
    const done = spawnSync('nsenter', ['-t', String(pid), '-n', 'iptables', '-w', ...rule], {
      encoding: 'utf8',
    });
    if (done.status !== 0) throw new Error(`iptables ${rule.join(' ')}: ${done.stderr}`);
  }
}
