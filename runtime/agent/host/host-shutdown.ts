/**
 * Implements the HostShutdown port. Each agent that shuts down keeps a progress file in the
 * directory of the host's proxy, which the other agents, the supervisor and `mesozoo down` read.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import type { Socket } from 'node:net';
import { basename, join, resolve } from 'node:path';
import type { HostShutdown, StoppingTask } from '#actors/ports/host-shutdown.ts';
import {
  anyNumber,
  anyText,
  type Checked,
  integer,
  list,
  optional,
  parseChecked,
  record,
} from '#protocol/core/checks.ts';
import { succeeds } from '../../basics/try-read.ts';
import {
  type ControlRequest,
  connectToProxy,
  isProxyStatus,
  readCatalog,
  receiveMessages,
  sendMessage,
} from '../../proxy/control.ts';
import { replaceFileSync } from '../../storage/blocking-files.ts';
import { readStopTimeLeftMs } from '../cgroups/systemd.ts';
import { sendSignal } from '../linux/signals.ts';
import { HURRY_SIGNAL, sendToCleanupParent } from './shutdown-report.ts';
import { readUptime } from './uptime.ts';

const FILE_NAME = /^stopping-.*\.json$/;
/** An agent that has not rewritten its file for this long is stuck. */
const STALE_MS = 15_000;

const storedProgress = record({
  pid: integer(2),
  /** The host's uptime, which no change of the clock affects. */
  uptime: record({ bootId: anyText, ms: anyNumber }),
  instances: list(record({ service: optional(anyText), index: anyText, status: anyText })),
});
export type ShutdownProgress = Checked<typeof storedProgress>;

/** Returns the progress of each agent that is shutting down, or has just finished. Never throws. */
export function readShutdownProgress(proxyDirectory: string): ShutdownProgress[] {
  try {
    const now = readUptime();
    // An agent that has finished leaves an empty list, which still counts after its exit. One that
    // has died with instances in its list must not keep the others waiting.
    return readdirSync(proxyDirectory)
      .filter((name) => FILE_NAME.test(name))
      .flatMap(
        (name) =>
          parseChecked(readFileSync(join(proxyDirectory, name), 'utf8'), storedProgress) ?? [],
      )
      .filter(({ uptime }) => uptime.bootId === now.bootId && now.ms - uptime.ms < STALE_MS)
      .filter(({ pid, instances }) => instances.length === 0 || sendSignal(pid, 0));
  } catch {
    // The directory does not exist yet, or an agent that starts has just removed its file.
    return [];
  }
}

export interface HostShutdownOptions {
  readonly data: string;
  /** Set if `agentsPerHost` agents share the proxy. */
  readonly proxyDirectory?: string | undefined;
  readonly agentsPerHost: number;
}

export class LocalHostShutdown implements HostShutdown {
  private readonly directory: string;
  private readonly file: string;
  private readonly agentCount: number;
  /** The endpoints that were withdrawn. The proxy keeps each out while its socket is open. */
  private readonly withdrawals = new Map<string, Withdrawal>();
  private hasHurrySignal = false;

  constructor(directory: string, { data, proxyDirectory, agentsPerHost }: HostShutdownOptions) {
    this.directory = directory;
    this.file = join(directory, `stopping-${basename(resolve(data))}.json`);
    this.agentCount = proxyDirectory === undefined ? 1 : agentsPerHost;
    // A file that a read-only disk keeps soon counts as stale.
    succeeds(() => rmSync(this.file, { force: true }));
  }

  readCatalog() {
    return readCatalog(this.directory).entries;
  }

  publish(instances: readonly StoppingTask[]): void {
    // The supervisor sends this signal when the operator asks not to wait for the tasks.
    if (process.listenerCount(HURRY_SIGNAL) === 0 && instances.length > 0)
      process.on(HURRY_SIGNAL, () => {
        this.hasHurrySignal = true;
      });
    const progress = { pid: process.pid, uptime: readUptime(), instances };
    try {
      if (instances.length > 0) mkdirSync(this.directory, { recursive: true, mode: 0o700 });
      replaceFileSync(this.file, JSON.stringify(progress), { mode: 0o666 });
    } catch {
      // Without the directory nobody waits for the file. A full disk must not end the shutdown.
      sendToCleanupParent({ progress });
    }
  }

  readPeers() {
    const all = readShutdownProgress(this.directory);
    const others = all.filter(({ pid }) => pid !== process.pid);
    return {
      instances: others.flatMap(({ instances }) => instances),
      isComplete: others.length + 1 >= this.agentCount,
    };
  }

  withdraw(endpointId: string, state: 'draining' | 'stopping'): boolean {
    const withdrawal =
      this.withdrawals.get(endpointId) ?? new Withdrawal(this.directory, endpointId);
    this.withdrawals.set(endpointId, withdrawal);
    withdrawal.request(state);
    return withdrawal.isUnused;
  }

  isHurried(): boolean {
    return this.hasHurrySignal;
  }

  readTimeLeftMs(): number {
    return readStopTimeLeftMs();
  }

  close(): void {
    this.publish([]);
    for (const withdrawal of this.withdrawals.values()) withdrawal.close();
  }
}

class Withdrawal {
  isUnused = false;
  private readonly endpointId: string;
  private readonly socket: Promise<Socket | undefined>;
  private state: string | undefined;

  constructor(directory: string, endpointId: string) {
    this.endpointId = endpointId;
    this.socket = connectToProxy(directory).then((socket) => {
      // A proxy that is gone has no connections.
      this.isUnused = socket === undefined;
      socket?.once('close', () => {
        this.isUnused = true;
      });
      if (socket !== undefined)
        receiveMessages(socket, (status) => {
          if (isProxyStatus(status)) this.isUnused = !status.report.draining.includes(endpointId);
        });
      return socket;
    });
  }

  request(state: 'draining' | 'stopping'): void {
    if (state === this.state) return;
    this.state = state;
    const request: ControlRequest = { type: 'withdraw', endpointId: this.endpointId, state };
    void this.socket.then((socket) => socket && sendMessage(socket, request));
  }

  close(): void {
    void this.socket.then((socket) => socket?.destroy());
  }
}
