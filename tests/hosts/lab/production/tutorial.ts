/** Follows docs/tutorials/production.md on hosts of a lab, under a steady load. */
import { copyFileSync, cpSync, existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { getProblemKey, type Problem } from '#protocol/cluster/problems.ts';
import { listGuideSteps } from '#tests/guide-steps.ts';
import { ISSUING_ROOT, installCaddy, Pebble } from '../acme.ts';
import { saveEvidence } from '../drill/drill.ts';
import { Timeline } from '../drill/timeline.ts';
import type { LabHost } from '../host.ts';
import { Lab } from '../lab.ts';
import { type ClusterAccount, ROOT } from './cluster-accounts.ts';
import { Customer } from './customer.ts';

const root = resolve(import.meta.dirname, '../../../..');
export const EXAMPLE = join(root, 'examples/production');
export const TUTORIAL = readFileSync(join(root, 'docs/tutorials/production.md'), 'utf8');
const DOMAINS = ['shop.example.org', 'www.example.org'];
const PATIENT = { timeout: 240_000, interval: 1000 };
const FAILED_BACKUP = 'SCHEDULE_FAILING schedule/ci/shop-backup';
/**
 * A problem is posted once it has lasted 20 s. The cluster lists host4 before its servers run, and on
 * a starved machine they take that long to start. Nothing else is a reason to call a person.
 */
const SLOW_JOIN = [
  // Its master counts as expected, but has not entered the election.
  'MASTER_MISSING masters',
  // Its coord is in the quorum's configuration, but does not answer or serve yet.
  'COORD_FAILED coords',
  // Its master has waited that long for its first session.
  'NO_QUORUM coords',
  // Its agent has not registered in time.
  'AGENT_UNREACHABLE host/host4',
];

/** How the shop's programs reach the hosts. */
export interface Packaging {
  /** Stands in for the tutorial's `apt-get install`, except for Caddy. */
  install(host: LabHost): Promise<void>;
  /** Runs before the first deployment. The example is in the pipeline's home. */
  adapt?(operatorHost: LabHost, pipeline: LabHost): Promise<void>;
  /** Further options for the task that restores the backup. */
  readonly submitOptions?: string;
}

/** Rejects at the first step that fails, and then keeps the hosts' logs. */
export async function followTutorial(packaging: Packaging, account = ROOT): Promise<void> {
  const lab = await Lab.open();
  onTestFinished(() => lab.close(), 120_000);
  const timeline = new Timeline();
  const pipeline = await lab.addInstalledHost('pipeline');
  // The pipeline's machine also stands for the internet: it has the CA, the chat and the customers.
  const pebble = await Pebble.start(lab, pipeline);
  try {
    await new Tutorial(lab, pipeline, pebble, packaging, account, timeline).follow();
  } catch (error) {
    for (const host of lab.hosts) await account.collectLogs?.(host);
    timeline.note(`the logs are in ${await saveEvidence(lab, timeline, 'production')}`);
    throw error;
  }
}

class Tutorial {
  private readonly steps = listGuideSteps(TUTORIAL);
  private readonly lab: Lab;
  private readonly pipeline: LabHost;
  private readonly pebble: Pebble;
  private readonly packaging: Packaging;
  private readonly account: ClusterAccount;
  private readonly timeline: Timeline;

  constructor(
    lab: Lab,
    pipeline: LabHost,
    pebble: Pebble,
    packaging: Packaging,
    account: ClusterAccount,
    timeline: Timeline,
  ) {
    this.lab = lab;
    this.pipeline = pipeline;
    this.pebble = pebble;
    this.packaging = packaging;
    this.account = account;
    this.timeline = timeline;
  }

  async follow(): Promise<void> {
    const { lab, pipeline } = this;
    const [host1, host2] = await this.startCluster();
    for (const domain of DOMAINS) lab.pointName(domain, [host1, host2]);
    await this.runThrough('volume create', host1);
    await this.deployFirstRelease(host1);

    const customer = new Customer(lab, pipeline, [host1, host2]);
    await this.runThrough('curl -sS https://shop', pipeline);
    await customer.allowOutage('The change of the password', () =>
      this.runThrough('secret set', host1),
    );
    await this.runThrough('orders/second', pipeline);
    await this.backUpAndRestore(customer);

    await this.join(await this.prepare(await lab.addHost('host4')), host1);
    await customer.allowOutage('The move of the database', () =>
      this.runThrough('volume move', host1),
    );
    await this.runThrough('user login', host1);
    await this.runUntilItMatches(host1);
    expect(this.steps).toEqual([]);

    this.copyLogin(host1);
    await pipeline.runOk('. ./ci.env; mesozoo service apply shop.yaml --var RELEASE=3');
    this.timeline.note(await customer.finish());
    for (const { text } of this.readPosts()) this.timeline.note(`posted: ${text}`);
    const raised = this.listPosted('raised');
    expect(raised.filter((key) => !SLOW_JOIN.includes(key))).toEqual([FAILED_BACKUP]);
  }

  private async startCluster(): Promise<[LabHost, LabHost]> {
    const { lab, pipeline } = this;
    copyFileSync(
      join(import.meta.dirname, '../time-lapse/receiver.cjs'),
      join(lab.outside, 'receiver.cjs'),
    );
    await pipeline.runOk('setsid -f node /mnt/receiver.cjs &>>/var/log/receiver.log');
    const host1 = await this.prepare(await lab.addInstalledHost('host1'));
    const host2 = await this.prepare(await lab.addHost('host2'));
    await host1.runOk('mkdir -m 1777 /srv/backups');
    await this.runOk(`${await this.runThrough('host invite', host1)} --at-boot`, host2);
    await this.join(await this.prepare(await lab.addHost('host3')), host1);
    return [host1, host2];
  }

  private async prepare(host: LabHost): Promise<LabHost> {
    await installCaddy([host]);
    await this.packaging.install(host);
    await host.runOk(/^useradd .*$/m.exec(TUTORIAL)![0]);
    await this.account.prepare?.(host);
    return host;
  }

  private async join(host: LabHost, host1: LabHost): Promise<void> {
    const command = await this.runOk('mesozoo host invite --coord --master', host1);
    await this.runOk(`${command} --at-boot`, host);
  }

  private runOk(script: string, host: LabHost): Promise<string> {
    return host.runOk(this.account.wrap(script));
  }

  private async deployFirstRelease(host1: LabHost): Promise<void> {
    const { pipeline } = this;
    cpSync(EXAMPLE, pipeline.path('/root'), { recursive: true });
    this.copyLogin(host1);
    await this.packaging.adapt?.(host1, pipeline);
    await this.runThrough('service apply', pipeline);
    // Each ingress host orders its own certificates.
    for (const host of this.lab.hosts.filter(({ name }) => /^host[12]$/.test(name)))
      for (const domain of DOMAINS) {
        const command = `curl -sS --cacert ${ISSUING_ROOT} --resolve ${domain}:443:${host.address} https://${domain}`;
        await expect
          .poll(async () => (await pipeline.run(command)).all, PATIENT)
          .toBe(`Release 1 for ${pipeline.address} over https\n`);
      }
    await this.runThrough('orders/first', pipeline);
  }

  private async backUpAndRestore(customer: Customer): Promise<void> {
    const { pipeline } = this;
    await this.runThrough('cron run', pipeline);
    await expect.poll(() => this.listPosted('raised'), PATIENT).toContain(FAILED_BACKUP);
    const [, shownMessage] = /^```text\n(.*?)…\n```$/ms.exec(TUTORIAL)!;
    expect(this.readPosts().map(({ text }) => text)).toContainEqual(
      expect.stringContaining(shownMessage!),
    );

    const acknowledgedCount = customer.listAcknowledged().length;
    await this.runThrough('cron run', pipeline);
    const output = await this.runThrough('restore.sh', pipeline);
    expect(Number(/Orders restored: (\d+)/.exec(output)![1])).toBeGreaterThan(acknowledgedCount);
    await this.runThrough('volume rm', pipeline);
    await expect.poll(() => this.listPosted('resolved'), PATIENT).toContain(FAILED_BACKUP);
  }

  /** Runs the next commands, up to the one that contains `last`, and returns its stdout. */
  private async runThrough(last: string, host: LabHost): Promise<string> {
    for (;;) {
      const { command, pattern } = this.steps.shift()!;
      const { code, out, all } = await this.run(command, host);
      expect(all, command).toMatch(pattern);
      expect(code, all).toBe(0);
      if (command.includes(last)) return out.trim();
    }
  }

  /** Repeats the next command, which only reads, because a script reaches it sooner than a person. */
  private async runUntilItMatches(host: LabHost): Promise<void> {
    const { command, pattern } = this.steps.shift()!;
    await expect.poll(async () => (await this.run(command, host)).all, PATIENT).toMatch(pattern);
  }

  /** Only the addresses of the chat, the monitor and the CA differ from the tutorial. */
  private run(command: string, host: LabHost) {
    this.timeline.note(`${host.name}: ${command}`);
    const local = command
      .replace('https://chat.example.org/hooks/TOKEN', `http://${this.pipeline.name}/webhook`)
      .replace('https://monitor.example.org/ping/TOKEN', `http://${this.pipeline.name}/heartbeat`)
      .replace(/service ingress .*/, `$& ${this.pebble.ingressOptions}`)
      .replace('mesozoo submit', `$& ${this.packaging.submitOptions ?? ''}`);
    const script = `export CURL_CA_BUNDLE=${ISSUING_ROOT}; ${local}`;
    // Each command has a new shell, so the pipeline's login is repeated.
    return host.run(host === this.pipeline ? `. ./ci.env; ${script}` : this.account.wrap(script));
  }

  private copyLogin(host1: LabHost): void {
    copyFileSync(host1.path(`${this.account.home}/ci.env`), this.pipeline.path('/root/ci.env'));
  }

  private readPosts(): ({ text: string } & Record<'raised' | 'resolved', Problem[]>)[] {
    const path = join(this.lab.outside, 'webhook.jsonl');
    const lines = existsSync(path) ? readFileSync(path, 'utf8').split('\n').slice(0, -1) : [];
    return lines.map((line) => JSON.parse(line));
  }

  /** Returns each problem's key once, because a failover may repeat a post. */
  private listPosted(change: 'raised' | 'resolved'): string[] {
    return [...new Set(this.readPosts().flatMap((post) => post[change].map(getProblemKey)))];
  }
}
