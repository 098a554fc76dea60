/** The three hosts of the time-lapse drill, set up as docs/operations/checklist.md says. */
import { once } from 'node:events';
import { copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { request as requestHttp } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import type { Problem } from '#protocol/cluster/problems.ts';
import { type ErrorBody, isTransient, MesozooError } from '#protocol/core/errors.ts';
import type { CallName, CallReply, CallRequest } from '#protocol/nats/calls.ts';
import { SERVERS } from '../drill/cluster.ts';
import { waitFor } from '../drill/timeline.ts';
import type { LabHost } from '../host.ts';
import type { Lab } from '../lab.ts';
import { Clocks } from './clocks.ts';

export const BACKUPS = '/mnt/backups';
/** Where tests/soak/memory-probe.cjs reports. */
export const LIVE_MEMORY = '/dev/shm';
/** This host serves HTTPS with a certificate of the operator's. */
export const OWN_CERTIFICATE_HOST = 'n2';
const RETRY_TIMEOUT_MS = 180_000;

export class AgingCluster {
  readonly lab: Lab;
  readonly clocks: Clocks;
  readonly servers: LabHost[] = [];
  private readonly measuresMemory: boolean;

  constructor(lab: Lab, measuresMemory: boolean) {
    this.lab = lab;
    this.clocks = new Clocks(lab);
    this.measuresMemory = measuresMemory;
  }

  get head(): LabHost {
    return this.servers[0]!;
  }

  async start(): Promise<void> {
    await this.clocks.compile();
    for (const path of ['gateway.cjs', 'receiver.cjs', '../../../soak/memory-probe.cjs'])
      copyFileSync(join(import.meta.dirname, path), this.getPath(path.split('/').at(-1)!));
    for (const name of SERVERS) await this.addServer(name);
    const monitor = await this.lab.addHost('monitor');
    await monitor.runOk('setsid -f node /mnt/receiver.cjs &>>/var/log/receiver.log');
    await this.startGateway();
    await this.waitUntilServing();
    // A backup takes seconds, which are days here.
    await this.head.runOk(`set -e; mkdir ${BACKUPS}
      mesozoo backup schedule ${BACKUPS} --every 30d --keep 3 --secrets-kept-elsewhere
      mesozoo status webhook http://monitor/webhook
      mesozoo status heartbeat http://monitor/heartbeat`);
  }

  /** Adds a host that has only an agent, and runs a task there. */
  async joinAgent(name: string): Promise<LabHost> {
    const host = await this.addHost(name);
    await this.lab.join(host);
    await this.head.runOk(`mesozoo submit --no-cwd --on ${name} -- true`);
    return host;
  }

  private async addHost(name: string): Promise<LabHost> {
    // The join command installs the package on the other hosts.
    const host = await (name === 'head' ? this.lab.addInstalledHost(name) : this.lab.addHost(name));
    this.clocks.install(host);
    return host;
  }

  async boot(host: LabHost): Promise<void> {
    await host.boot();
    if (host === this.head) await this.startGateway();
  }

  async installCertificate(host: LabHost, days: number): Promise<void> {
    await host.runOk(`set -e; cd /etc
      [ -e own.key ] || openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out own.key
      openssl req -x509 -key own.key -days ${days} -subj /CN=${host.name} \
        -addext subjectAltName=IP:${host.address} -out own.new
      mv own.new own.pem`);
  }

  /** Maps a name in the hosts' /mnt to a path for this process. */
  getPath(name: string): string {
    return join(this.lab.outside, name);
  }

  /** Creates or removes a file in /mnt, for which a task or the receiver looks. */
  setFlag(name: string, isSet: boolean): void {
    if (isSet) writeFileSync(this.getPath(name), '');
    else rmSync(this.getPath(name));
  }

  /** Returns the problems that `mesozoo status` lists. */
  async listProblems(): Promise<readonly Problem[]> {
    const { out, all } = await this.servers.find(({ isOn }) => isOn)!.run('mesozoo status --json');
    if (out === '') throw new Error(`status has failed: ${all}`);
    return JSON.parse(out).health.problems;
  }

  waitUntilServing(): Promise<void> {
    return waitFor('all servers are up', async () => {
      const { hosts } = await this.call('host.list', {});
      return SERVERS.filter((name) => hosts.find((one) => one.name === name)?.condition !== 'up');
    });
  }

  /** Sends a request as the operator, and repeats it while no master answers. Throws MesozooError. */
  async call<Name extends CallName>(name: Name, body: CallRequest<Name>): Promise<CallReply<Name>> {
    const deadlineMs = performance.now() + RETRY_TIMEOUT_MS;
    for (; ; await pause(500)) {
      try {
        return (await this.send(name, body)) as CallReply<Name>;
      } catch (error) {
        const isRefusal = error instanceof MesozooError && !isTransient(error);
        if (isRefusal || performance.now() > deadlineMs) throw error;
      }
    }
  }

  private async send(name: string, body: object): Promise<unknown> {
    const socketPath = this.getPath('gateway.sock');
    const request = requestHttp({ socketPath, path: `/${name}`, method: 'POST' });
    const [response] = await once(request.end(JSON.stringify(body)), 'response');
    const reply = (await json(response)) as { error?: ErrorBody };
    if (reply.error === undefined) return reply;
    const { code, message } = reply.error;
    throw new MesozooError(code, `${name} ${JSON.stringify(body)}: ${code}: ${message}`);
  }

  private async addServer(name: string): Promise<void> {
    const host = await this.addHost(name);
    this.servers.push(host);
    const variables = ['MESOZOO_CPUS=4'];
    if (name === OWN_CERTIFICATE_HOST) {
      await this.installCertificate(host, 3650);
      variables.push('MESOZOO_HTTP_CERT=/etc/own.pem', 'MESOZOO_HTTP_KEY=/etc/own.key');
    }
    const command =
      host === this.head
        ? 'mesozoo up --no-example'
        : await this.head.runOk('mesozoo host invite --coord --master');
    const probe = this.measuresMemory
      ? [
          'NODE_OPTIONS=--require=/mnt/memory-probe.cjs',
          `SOAK_LIVE_DIRECTORY=${LIVE_MEMORY}`,
          'SOAK_LIVE_OMITS_CODE=1',
        ]
      : [];
    // The unit keeps only mesozoo's own variables, so we add the probe's to its file.
    await host.runOk(`set -e; export ${[...variables, ...probe].join(' ')}
      ${command} --at-boot
      printf '%s\\n' ${probe.join(' ')} \
        >>"$(sed -n 's/^EnvironmentFile=-\\?//p' /etc/systemd/system/mesozoo.service)"`);
  }

  private async startGateway(): Promise<void> {
    await this.head.runOk('setsid -f node /mnt/gateway.cjs &>>/var/log/gateway.log');
  }
}
