/** The command's part of an upgrade: sends orders to the hosts, and checks health between them. */

import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { findUpgradeObstacle } from '#protocol/cluster/health.ts';
import { formatProblem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { ComposeVolumes } from '../backup/compose-volumes.ts';
import { applySecretOverrides, type DataDirectory } from '../config/data-directory.ts';
import { getKeyring } from '../config/keyring.ts';
import { findLocalCluster } from '../coords/local.ts';
import { queryCoords } from '../coords/members.ts';
import type { Reporter } from '../core/reporter.ts';
import { deriveHostName, isAgentOnly, readEnrollment } from '../hosts/model/enrollment.ts';
import {
  type Action,
  getHostKey,
  type Report,
  type UpgradeRecord,
  upgradeSchema,
} from '../hosts/model/upgrade-record.ts';
import { HostRegistryStore } from '../hosts/registry/store.ts';
import { connectOperator } from '../nats/connect.ts';

const POLL_MS = 200;
const QUERY_MS = 2_000;
const FIRST_REPORT_MS = 5_000;
const REPORT_WAIT_AFTER_MS = 15_000;
/** Bounds the concurrent downloads, and the conflicts between reports. */
const HOSTS_PER_ORDER_MAX = 8;

export interface UpgradeOptions {
  readonly reporter: Reporter;
  /** Bounds each wait for health or for a host. */
  readonly timeoutMs: number;
  /** Accepts a cluster that is not healthy, as long as it has a quorum. */
  readonly force?: boolean | undefined;
}

export interface ClusterUpgraderDeps extends UpgradeOptions {
  readonly data: DataDirectory;
  readonly connection: Connection;
  readonly store: HostRegistryStore;
  /** False with `--nats` and under Docker Compose, where no supervisor takes orders. */
  readonly hasHosts: boolean;
}

export interface UpgradeHost extends Partial<Report> {
  readonly key: string;
  readonly name: string;
  readonly isTrusted: boolean;
}

/** Connects with the secrets in `data`. Rejects with WRONG_DATA_DIRECTORY, or as `act` does. */
export async function withUpgrader<Result>(
  data: DataDirectory,
  options: UpgradeOptions,
  act: (upgrader: ClusterUpgrader) => Promise<Result>,
): Promise<Result> {
  const refuse = (reason: string) => new MesozooError('WRONG_DATA_DIRECTORY', reason);
  const { natsUrl } =
    (data instanceof ComposeVolumes ? data.readProcesses() : findLocalCluster(data)) ?? {};
  if (natsUrl === undefined)
    throw refuse(
      `no cluster is running from ${data.path}: start it, or name its directory with --data DIR`,
    );
  if (isAgentOnly(readEnrollment(data)))
    throw refuse('this host has only an agent: run the command on a host with a coord or master');
  const hasHosts = data.readProcesses().children.some(({ name }) => name === 'nats');
  const secrets = () => applySecretOverrides(data.loadSecrets());
  const connection = await connectOperator(natsUrl, secrets, data);
  try {
    const store = new HostRegistryStore(connection, () => getKeyring(secrets()));
    return await act(new ClusterUpgrader({ ...options, data, connection, store, hasHosts }));
  } finally {
    await connection.close();
  }
}

/** Every method rejects with MesozooError. */
export class ClusterUpgrader {
  readonly data: DataDirectory;
  readonly connection: Connection;
  readonly store: HostRegistryStore;
  readonly options: UpgradeOptions;
  readonly hasHosts: boolean;
  private readonly id = randomUUID();
  private hasWritten = false;

  constructor({ data, connection, store, hasHosts, ...options }: ClusterUpgraderDeps) {
    this.data = data;
    this.connection = connection;
    this.store = store;
    this.options = options;
    this.hasHosts = hasHosts;
  }

  async read(): Promise<UpgradeRecord> {
    return (await this.store.read()).rollout ?? upgradeSchema.parse({});
  }

  /** The first write takes over from any earlier command, whose next step then fails. */
  async update(change: (record: UpgradeRecord) => Partial<UpgradeRecord>): Promise<void> {
    await this.store.update(({ rollout = upgradeSchema.parse({}), ...registry }) => {
      this.assertOwner(rollout);
      return { ...registry, rollout: { ...rollout, ...change(rollout), owner: this.id } };
    });
    this.hasWritten = true;
  }

  /** Lists followers, leaders and agent-only hosts, in this order, with their last reports. */
  async listHosts(): Promise<UpgradeHost[]> {
    if (!this.hasHosts) return [];
    const { hosts, rollout, standalone: listed } = await this.store.read();
    const standalone = {
      id: '',
      name: listed?.name ?? deriveHostName(hostname()),
      isTrusted: true,
    };
    const rank = (host: UpgradeHost) => (host.isTrusted ? Number(host.hasLeader ?? 0) : 2);
    return (hosts.length > 0 ? hosts : [standalone])
      .map((host) => {
        const key = getHostKey(host);
        return { key, name: host.name, isTrusted: host.isTrusted, ...rollout?.reports[key] };
      })
      .sort((a, b) => rank(a) - rank(b));
  }

  /** Hosts report only once the record exists. Creating it takes over from no command. */
  async requestFirstReports(): Promise<void> {
    if (!this.hasHosts || (await this.store.read()).rollout !== undefined) return;
    await this.store.update((old) => ({ ...old, rollout: old.rollout ?? upgradeSchema.parse({}) }));
    const findSilent = async () => (await this.listHosts()).find(({ version }) => !version)?.name;
    // A host that is away is listed without a version.
    await this.waitUntil(findSilent, FIRST_REPORT_MS).catch(() => undefined);
  }

  /** Like `listHosts`, with new reports. A host first completes any order that it has begun. */
  async queryHosts(): Promise<UpgradeHost[]> {
    await this.send(await this.listHosts(), { type: 'report' });
    return this.listHosts();
  }

  /** Sends an action that restarts a host, with a health check before and after each host. */
  async sendInTurn(hosts: readonly UpgradeHost[], action: Action): Promise<void> {
    const { reporter, timeoutMs } = this.options;
    await this.waitUntilHealthy();
    for (const [index, host] of hosts.entries()) {
      // The host may need its time twice, if it returns to its release, and then has to report.
      await this.send([host], action, 3 * timeoutMs);
      await this.waitUntilHealthy();
      reporter.success('restarted', `${host.name} (${index + 1} of ${hosts.length})`);
    }
  }

  /** Resolves when all these hosts have carried out the action. */
  async send(hosts: readonly UpgradeHost[], action: Action, waitMs?: number): Promise<void> {
    const { timeoutMs } = this.options;
    for (let first = 0; first < hosts.length; first += HOSTS_PER_ORDER_MAX) {
      const batch = hosts.slice(first, first + HOSTS_PER_ORDER_MAX);
      const order = { id: randomUUID(), hosts: batch.map(({ key }) => key), action, timeoutMs };
      await this.writeOrder(order);
      try {
        await this.waitUntil(() => this.findSilentHosts(batch, order.id), waitMs);
      } finally {
        // The order is withdrawn even after a timeout. A host that is down would otherwise find it
        // when it returns, perhaps days later, and restart without a health check.
        await this.writeOrder(undefined);
      }
    }
  }

  waitUntilHealthy(): Promise<void> {
    const { connection } = this;
    return this.waitUntil(async () => {
      this.assertOwner(await this.read());
      if (this.options.force) return undefined;
      // A rotation restarts agents and NATS servers, which a host would take for a failed release.
      const { rotation } = await this.store.read();
      if (rotation !== undefined && rotation.phase !== 'complete' && !rotation.context.isHeld)
        return 'the secrets are being rotated: see "mesozoo rotate --wait", or add --force';
      const [coords, state] = await Promise.all([
        queryCoords(connection, QUERY_MS),
        connection.call('cluster.state', {}, { retryTimeoutMs: 0 }).catch(() => undefined),
      ]);
      const problem = findUpgradeObstacle(coords, state);
      return (
        problem &&
        `the cluster is ${problem.status} (${formatProblem(problem)}): repair it, or add --force`
      );
    });
  }

  /** Waits for the quorum, which may be electing a leader after a restart. */
  private writeOrder(order: UpgradeRecord['order']): Promise<void> {
    return this.waitUntil(() => this.update(() => ({ order })).then(() => undefined));
  }

  private async findSilentHosts(hosts: readonly UpgradeHost[], orderId: string) {
    const record = await this.read();
    this.assertOwner(record);
    const silent = hosts.flatMap(({ key, name }) => {
      const report = record.reports[key];
      if (report?.orderId !== orderId) return [name];
      if (report.error === undefined) return [];
      throw new MesozooError('UPGRADE_FAILED', `host ${name}: ${report.error}`);
    });
    if (silent.length === 0) return undefined;
    return `no report from ${silent.join(', ')}: a restart takes a while; but if a host is down, start it, or remove it with "mesozoo leave NAME --now"`;
  }

  /** Polls until there is no obstacle. A failed request is one, since leaders are being restarted. */
  private async waitUntil(
    findObstacle: () => Promise<string | undefined>,
    waitMs = this.options.timeoutMs,
  ): Promise<void> {
    const startedMs = performance.now();
    for (let hasReported = false; ; await pause(POLL_MS)) {
      const obstacle = await findObstacle().catch((error: unknown) => {
        if (!(error instanceof MesozooError) || error.code === 'UPGRADE_FAILED') throw error;
        return error.message;
      });
      if (obstacle === undefined) return;
      const waitedMs = performance.now() - startedMs;
      if (waitedMs > waitMs) throw new MesozooError('UPGRADE_FAILED', obstacle);
      if (hasReported || waitedMs < REPORT_WAIT_AFTER_MS) continue;
      this.options.reporter.progress(`${obstacle}; still trying`);
      hasReported = true;
    }
  }

  private assertOwner({ owner }: UpgradeRecord): void {
    if (this.hasWritten && owner !== this.id)
      throw new MesozooError(
        'UPGRADE_FAILED',
        'a later command has taken over the hosts: see "mesozoo upgrade status"',
      );
  }
}
