/** A service with a secret and a volume, a schedule with that secret, and their steady clients. */
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { type DrillCluster, HOSTS, SERVERS } from '../drill/cluster.ts';
import { waitFor } from '../drill/timeline.ts';
import { quote } from '../shell.ts';

const TOKEN = 'correct-horse';
const MINUTE_MS = 60_000;
const CLIENT_TIMEOUT_MS = 3_600_000;
const STORE = {
  name: 'store',
  argv: ['/usr/bin/python3', '/mnt/store.py'],
  secrets: ['TOKEN'],
  volumes: [{ name: 'data', sizeMiB: 16 }],
  resources: { cpus: 0.1, mem: 64, ports: 1 },
  readinessCheck: { http: { path: '/' } },
  listen: 8702,
};
/** ZooKeeper's port is on the loopback of the hosts that have a coord. */
const CLIENT_HOSTS = { orders: HOSTS, znodes: SERVERS };
type WriteKind = keyof typeof CLIENT_HOSTS;

export class Shop {
  private readonly cluster: DrillCluster;
  private readonly acknowledged: Record<WriteKind, string[]> = { orders: [], znodes: [] };

  constructor(cluster: DrillCluster) {
    this.cluster = cluster;
    for (const name of ['store.py', 'client.py'])
      copyFileSync(join(import.meta.dirname, name), this.path(name));
  }

  async deploy(): Promise<void> {
    await this.apply();
    await this.runAsOwner(
      `mesozoo cron add '* * * * *' --name report --cpus 0.1 --mem 32 --secret TOKEN -- ` +
        quote('echo $MESOZOO_DUE_AT $TOKEN >>/mnt/reports'),
    );
    await this.waitUntilServing();
  }

  /** Applies the service's file, which never changes. */
  apply(): Promise<string> {
    return this.runAsOwner(`mesozoo service apply - <<<${quote(JSON.stringify(STORE))}`);
  }

  runAsOwner(script: string): Promise<string> {
    return this.cluster.getHost('head').runOk(`export TOKEN=${TOKEN}; ${script}`, 'ada');
  }

  async waitUntilServing(): Promise<void> {
    for (const name of HOSTS)
      await waitFor(`the store answers on ${name}`, async () => {
        const { code, all } = await this.cluster.getHost(name).run(this.listOrdersScript);
        return code === 0 ? [] : [all];
      });
  }

  /**
   * Runs `action` while clients on all hosts write. No request may fail, no session may expire, and
   * the schedule must run once in each minute. Resolves with a summary.
   */
  async serveDuring(stage: string, action: () => Promise<void>): Promise<string> {
    const startMs = Date.now();
    rmSync(this.path('stop-clients'), { force: true });
    const clients = (Object.keys(CLIENT_HOSTS) as WriteKind[]).flatMap((kind) =>
      CLIENT_HOSTS[kind].map(async (host) => {
        const script = `TOKEN=${TOKEN} /usr/bin/python3 /mnt/client.py ${kind} ${stage}-${host}`;
        return { kind, host, ...(await this.runClient(host, script)) };
      }),
    );
    await action().finally(() => writeFileSync(this.path('stop-clients'), ''));
    const endMs = Date.now();
    for (const { kind, host, code, out, all } of await Promise.all(clients)) {
      expect(code, `${kind} on ${host}: ${all.slice(-2000)}`).toBe(0);
      this.acknowledged[kind].push(...out.trim().split('\n'));
    }
    await this.checkWrites();
    const runs = await this.checkReports(startMs, endMs);
    const { orders, znodes } = this.acknowledged;
    return `${stage}: ${runs} scheduled runs; ${orders.length} orders and ${znodes.length} znodes so far`;
  }

  /** Expects each acknowledged write exactly once. */
  async checkWrites(): Promise<void> {
    const scripts = { orders: this.listOrdersScript, znodes: 'mesozoo zk ls /written' };
    for (const kind of Object.keys(scripts) as WriteKind[]) {
      const stored = (await this.cluster.runOk(scripts[kind])).split('\n');
      expect(stored.sort(), kind).toEqual(this.acknowledged[kind].toSorted());
    }
  }

  /** Resolves with the number of runs that were due in this time. */
  private async checkReports(startMs: number, endMs: number): Promise<number> {
    const dueMs: number[] = [];
    for (let atMs = Math.ceil(startMs / MINUTE_MS) * MINUTE_MS; atMs <= endMs; atMs += MINUTE_MS)
      dueMs.push(atMs);
    await waitFor('the schedule has run once in each minute, with its secret', () => {
      const text = readFileSync(this.path('reports'), 'utf8');
      const runs = text.split('\n').map((line) => line.split(' '));
      const countRuns = (atMs: number) =>
        runs.filter(([due, token]) => Date.parse(due!) === atMs && token === TOKEN).length;
      return dueMs
        .filter((atMs) => countRuns(atMs) !== 1)
        .map((atMs) => `${countRuns(atMs)} runs at ${new Date(atMs).toISOString()}`);
    });
    return dueMs.length;
  }

  private runClient(host: string, script: string) {
    return this.cluster.getHost(host).run(script, 'root', CLIENT_TIMEOUT_MS);
  }

  private get listOrdersScript(): string {
    return `curl -fsS -m 10 127.0.0.1:${STORE.listen}`;
  }

  private path(name: string): string {
    return join(this.cluster.lab.outside, name);
  }
}
