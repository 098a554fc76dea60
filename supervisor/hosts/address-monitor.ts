/**
 * Keeps the addresses in `host.json` current, applies their changes to this host's processes, and
 * states its own to the registry (docs/design/hosts.md#addresses).
 */
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { MesozooError } from '#protocol/core/errors.ts';
import { findLocalIp, isLocalIp } from '#runtime/net/local-address.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { readSavedAddress } from '../config/settings.ts';
import { Reconciler } from '../core/reconciler.ts';
import type { Reporter } from '../core/reporter.ts';
import { detectAddress, findInterface } from './address/detection.ts';
import { mergeServers, takeMovedServers } from './address/moved-servers.ts';
import { isNeededByOthers } from './child-arguments.ts';
import type { HostStatus } from './join/api.ts';
import type { JoinApiClient } from './join/client.ts';
import { type ClientContexts, type Enrollment, isAgentOnly } from './model/enrollment.ts';
import { getListenAddress, isLoopback } from './model/ports.ts';

const CHECK_INTERVAL_MS = 3_000;
/**
 * The registry accepts a new address only after our agent has registered from it. The agent is
 * still restarting at first, so this many failures are not reported.
 */
const SILENT_FAILURES = 10;

export interface AddressMonitorDeps {
  readonly data: DataDirectory;
  readonly reporter: Reporter;
  readonly contexts: ClientContexts;
  readonly cluster: Pick<Cluster, 'restart'>;
  readonly signal: AbortSignal;
  /** The setting `address` of this start, which is saved only when the host is ready. */
  readonly writtenAddress: string | undefined;
  /** A previous supervisor hands over the settings of its start, which may have changed since. */
  readonly isHandover: boolean;
  enrollment(): Enrollment | undefined;
  enroll(enrollment: Enrollment): void;
  loadJoinClient(): Promise<Pick<JoinApiClient, 'call'>>;
  /** Replaces the status polls, certificates and NATS routes that have an old address. */
  configure(): Promise<void>;
}

export class AddressMonitor {
  private readonly deps: AddressMonitorDeps;
  private readonly reconciler: Reconciler;
  private writtenAddress: string | undefined;
  /** The setting as last read from the data directory. A change there applies at once. */
  private savedAddress: string | undefined;
  /** Our address in the registry: undefined until a status arrives, null if we have given it up. */
  private listedAddress: HostStatus['address'];
  /**
   * What the children have. `ip` differs from an `address` that is a name. It is undefined until
   * the first check of the enrolled host, which only records the values.
   */
  private applied: { address: string; ip: string; interfaces: string } | undefined;
  private failures = 0;
  private timer: NodeJS.Timeout | undefined;

  constructor(deps: AddressMonitorDeps) {
    this.deps = deps;
    this.writtenAddress = deps.writtenAddress;
    // `saveAddress` applies the file's address when it differs from `savedAddress`. At a normal
    // start, the file does not have a new --address yet, and its old value must not count as a
    // change. After an upgrade's handover the file may be newer than our settings, and must count.
    this.savedAddress = deps.isHandover ? deps.writtenAddress : readSavedAddress(deps.data);
    this.reconciler = new Reconciler(
      () => this.reconcile(),
      (text) => deps.reporter.warn(text),
    );
    deps.signal.addEventListener('abort', () => this.reconciler.stop());
  }

  /** Resolves after one check. Once the host is enrolled, the checks repeat. */
  check(): Promise<void> {
    return this.reconciler.run();
  }

  applyStatus({ address, servers, version }: HostStatus): Promise<void> {
    this.listedAddress = address;
    return this.saveServers(mergeServers(servers, this.local.servers), version);
  }

  private get local(): Enrollment {
    return this.deps.enrollment()!;
  }

  private async reconcile(): Promise<void> {
    // A standalone host has no `host.json`. It enrolls when it issues its first invitation.
    if (this.deps.enrollment() === undefined) return;
    this.timer ??= setInterval(() => void this.check(), CHECK_INTERVAL_MS).unref();
    await takeMovedServers(this.deps.data, this.local.servers, async (servers) => {
      await this.saveServers(servers);
      if (this.applied !== undefined) await this.deps.configure();
    });
    await this.saveAddress();
    await this.applyAddress();
    if (this.listedAddress !== undefined && this.listedAddress !== this.local.address)
      await this.stateAddress();
  }

  private async saveServers(servers: Enrollment['servers'], version = this.local.version) {
    const { enroll, contexts, reporter, cluster } = this.deps;
    const previous = this.local.servers;
    if (JSON.stringify(servers) === JSON.stringify(previous)) return;
    enroll({ ...this.local, servers, version });
    const hasServerMoved = servers.some(({ id, address }) =>
      previous.some((known) => known.id === id && known.address !== address),
    );
    // The agent of an agent-only host has the servers in its arguments.
    if (hasServerMoved && isAgentOnly(this.local)) void cluster.restart('agent');
    await contexts.update(this.local).catch((error: Error) => reporter.warn(error.message));
  }

  private async saveAddress(): Promise<void> {
    const { enroll, reporter, data } = this.deps;
    const saved = readSavedAddress(data);
    if (saved !== this.savedAddress) this.writtenAddress = saved;
    this.savedAddress = saved;
    const { local } = this;
    const address = this.writtenAddress ?? (await detectAddress(local));
    const networkInterface = findInterface(address) ?? local.networkInterface;
    const isSame = address === local.address;
    // An invitation may have set an address during the detection.
    if (local !== this.local || (isSame && networkInterface === local.networkInterface)) return;
    enroll({ ...local, address, networkInterface });
    if (isSame) return;
    reporter.success('address', `${address}, instead of ${local.address}`);
    if (!isAgentOnly(local) && local.servers.length === 1)
      reporter.progress(
        `on each host that has lost this one, run "mesozoo up --server ${address}"`,
      );
  }

  private async applyAddress(): Promise<void> {
    const { cluster, reporter } = this.deps;
    const { applied, local } = this;
    const { address } = local;
    const interfaces = JSON.stringify(networkInterfaces());
    // If `address` is a name, its IP address may change with the interfaces although the name
    // stays.
    if (applied?.address === address && applied.interfaces === interfaces) return;
    const listenAddress = process.env.MESOZOO_HTTP_HOST || getListenAddress(address);
    const ip = isIP(address) ? address : await findLocalIp(listenAddress, address);
    if (!isLocalIp(ip) && this.writtenAddress !== undefined)
      reporter.progress(
        `no interface has this host's address ${ip}: unless it is behind NAT, run "mesozoo up --unset address"`,
      );
    if (applied !== undefined && (applied.address !== address || applied.ip !== ip)) {
      await this.deps.configure();
      for (const kind of ['agent', 'master'] as const)
        if (isNeededByOthers(kind, local)) await cluster.restart(kind);
    }
    this.applied = { address, ip, interfaces };
  }

  /**
   * Tells the registry our new address. A host with a coord or master calls its own join server. An
   * agent-only host must call from the new address, or the join server refuses to list it.
   */
  private async stateAddress(): Promise<void> {
    const { loadJoinClient, reporter, signal } = this.deps;
    const { local } = this;
    const { address, ip } = this.applied!;
    const route = !isAgentOnly(local)
      ? { server: { ...local, address: isLoopback(address) ? address : '127.0.0.1' } }
      : { localAddress: isLocalIp(ip) ? ip : undefined };
    const client = await loadJoinClient();
    try {
      await client.call('address', { address, agentIp: ip }, { ...route, signal });
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      if (this.failures++ === SILENT_FAILURES)
        reporter.warn(`cannot register the address ${address} for this host: ${error.message}`);
      return;
    }
    this.failures = 0;
    this.listedAddress = address;
  }
}
