/**
 * HTTPS in a lab: Caddy for the ingress hosts, and Pebble as the CA. The lab's /etc/hosts is the
 * DNS of the test's domains, for Pebble, the ingress and curl alike.
 *
 *     await installCaddy([head, n1]);
 *     const pebble = await Pebble.start(lab, await lab.addHost('ca'));
 *     lab.pointName('shop.example.test', [head, n1]);
 *     await head.runOk(`mesozoo service ingress head n1 ${pebble.ingressOptions}`);
 *     await n1.runOk(`curl --cacert ${ISSUING_ROOT} https://shop.example.test`);
 */
import { chmodSync, copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { which } from '#supervisor/core/programs.ts';
import { ensureCondaProgram } from '#tests/support/conda.ts';
import type { LabHost } from './host.ts';
import type { Lab } from './lab.ts';
import { quote } from './shell.ts';

const DIRECTORY = '/mnt/pebble';
const VALIDITY_SECONDS = 90 * 86_400;
/** On every host: the root of the certificates that Pebble issues. Each start has a new one. */
export const ISSUING_ROOT = `${DIRECTORY}/issuing-root.pem`;
/** On every host: the certificate of Pebble's own server. */
export const SERVER_ROOT = `${DIRECTORY}/server.pem`;

/** Puts Caddy on the PATH of the hosts: Debian's, which is the oldest that works, or a recent one. */
export async function installCaddy(
  hosts: readonly LabHost[],
  source: 'debian' | 'conda-forge' = 'debian',
): Promise<void> {
  const program = source === 'debian' ? which('caddy')! : await ensureCondaProgram('caddy');
  for (const host of hosts) {
    // The ingress may try to run the file at any moment.
    copyFileSync(program, host.path('/usr/local/bin/caddy.new'));
    await host.runOk('cd /usr/local/bin; chmod 755 caddy.new; mv caddy.new caddy');
  }
}

/**
 * Returns a script that starts Pebble at https://HOSTNAME:14000/dir, and ends when it answers. It
 * writes issuing-root.pem and server.pem into its working directory.
 */
export function formatPebbleStart(
  hostname: string,
  logPath: string,
  validitySeconds = VALIDITY_SECONDS,
): string {
  const pebble = {
    listenAddress: ':14000',
    managementListenAddress: '127.0.0.1:15000',
    certificate: 'server.pem',
    privateKey: 'server.key',
    httpPort: 80,
    tlsPort: 443,
    certificateValidityPeriod: validitySeconds,
  };
  return `echo ${quote(JSON.stringify({ pebble }))} >config.json
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble \
      -addext subjectAltName=DNS:${hostname} -keyout server.key -out server.pem
    PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 PEBBLE_AUTHZREUSE=0 \
      pebble -config config.json >>${logPath} 2>&1 &
    until curl -fsk -o issuing-root.pem https://127.0.0.1:15000/roots/0; do
      kill -0 $! || { cat ${logPath}; exit 1; }; sleep 0.2
    done
    chmod 644 issuing-root.pem server.pem`;
}

export class Pebble {
  /** The URL of the ACME directory. */
  readonly url: string;
  private readonly host: LabHost;

  /** Resolves when Pebble answers on `host`. It validates at the first address of a name. */
  static async start(lab: Lab, host: LabHost, { validitySeconds = VALIDITY_SECONDS } = {}) {
    const directory = join(lab.outside, 'pebble');
    mkdirSync(directory);
    chmodSync(directory, 0o755);
    copyFileSync(which('pebble')!, join(directory, 'pebble'));
    const script = formatPebbleStart(host.name, '/var/log/pebble.log', validitySeconds);
    await host.runOk(`set -e; cd ${DIRECTORY}; PATH=$PWD:$PATH; ${script}`);
    return new Pebble(host);
  }

  private constructor(host: LabHost) {
    this.host = host;
    this.url = `https://${host.name}:14000/dir`;
  }

  /** The options of `mesozoo service ingress` that select this CA. */
  get ingressOptions(): string {
    return `--ca ${this.url} --ca-root ${SERVER_ROOT}`;
  }

  /** Refuses connections until `resume`. Pebble keeps running, because it stores nothing. */
  async suspend(): Promise<void> {
    await this.host.runOk(`nft 'add table inet pebble
      add chain inet pebble input { type filter hook input priority 0; }
      add rule inet pebble input tcp dport 14000 reject with tcp reset'`);
  }

  async resume(): Promise<void> {
    await this.host.runOk('nft delete table inet pebble');
  }
}
