/**
 * A cluster of hosts in namespaces, which share a copy of an example. The programs under test
 * listen on fixed ports of all interfaces, and this network has no route to any other.
 */
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { commandsDirectory } from '#cli/slurm/command.ts';
import { quoteShellWord } from '#protocol/core/shell-quote.ts';
import { removeSlowNotices } from '#tests/support/slow-notices.ts';
import { listGuideSteps } from '../../guide-steps.ts';
import { latestNats } from '../../hosts/latest-nats.ts';
import { type Host, Network } from '../../hosts/network.ts';

const root = resolve(import.meta.dirname, '../../..');
const HOST_OPTIONS = '--no-link --data /var/lib/mesozoo';
const COMMAND_TIMEOUT_MS = 600_000;

export interface HostSettings {
  /** Applies to every command on the host, and so to its agent. */
  readonly env?: Readonly<Record<string, string>>;
  /** Further options of the host's `mesozoo up` or `mesozoo join`. */
  readonly options?: string;
}

export interface ExampleHostsOptions {
  /** Default: 3. */
  readonly hostCount?: number;
  /** Default: one coord and one master. */
  readonly upOptions?: string;
  /** Default: 4096. */
  readonly memMiB?: number;
  /** As Debian installs it: a host resolves only its own name, to a loopback address. */
  readonly hasNoNames?: boolean;
  /** The account `nobody` starts the cluster and runs the commands. For one host only. */
  readonly isUnprivileged?: boolean;
  /** By host name. Default: `hostCount` hosts, from `node1` on. */
  readonly hosts?: Readonly<Record<string, HostSettings>>;
  /** Runs for each host before the cluster starts. */
  readonly prepare?: (host: Host) => unknown;
}

/** Registers the cluster's hooks for one test file. The names are in examples/ and docs/integrations/. */
export function createExampleHosts(
  exampleName: string,
  guideName: string,
  options: ExampleHostsOptions = {},
) {
  const { hostCount = 3, upOptions = '--coords 1 --masters 1', memMiB = 4096 } = options;
  const env = { MESOZOO_CPUS: '2', MESOZOO_MEM: String(memMiB), LANG: 'C.UTF-8' };
  const network = new Network(0);
  const { hosts } = network;
  const directory = join(network.directory, exampleName);
  const hostNames = options.hosts
    ? Object.keys(options.hosts)
    : Array.from({ length: hostCount }, (_, index) => `node${index + 1}`);
  const getOptions = ({ name }: Host) => `${HOST_OPTIONS} ${options.hosts?.[name]?.options ?? ''}`;

  beforeAll(async () => {
    cpSync(join(root, 'examples', exampleName), directory, { recursive: true });
    for (const name of hostNames)
      await network.add(name, { ...env, ...options.hosts?.[name]?.env });
    const entries = hosts.map(({ address, name }) => `${address} ${name}\n`).join('');
    for (const host of hosts) {
      const names = options.hasNoNames ? `127.0.1.1 ${host.name}\n` : entries;
      writeFileSync(host.path('/home/hosts'), `127.0.0.1 localhost\n${names}`);
      await host.runOk('mount --bind hosts /etc/hosts');
      symlinkSync(process.execPath, host.path('/usr/local/bin/node'));
      symlinkSync(latestNats.path, host.path('/usr/local/bin/nats-server'));
      symlinkSync(join(root, 'cli/launcher/mesozoo.mjs'), host.path('/usr/local/bin/mesozoo'));
      await options.prepare?.(host);
    }
    if (options.isUnprivileged) await admitNobody();
    await run(`mesozoo up --detach --no-example ${upOptions} ${getOptions(hosts[0]!)}`);
    for (const host of hosts.slice(1)) {
      const [token] = /mz1\.[^"'\s]+/.exec(await run('mesozoo host invite --json'))!;
      await host.runOk(`mesozoo join ${token} ${getOptions(host)}`);
    }
  }, 1_800_000);
  afterAll(() => network.close());

  /** The checkout and the programs may be below a directory that only root can enter. */
  function admitNobody(): Promise<string> {
    return hosts[0]!.runOk(`set -e; mkdir /usr/local/mesozoo /var/lib/mesozoo
      chmod 755 ${network.directory}; chown -R nobody . ${directory} /var/lib/mesozoo
      mount --rbind ${root} /usr/local/mesozoo; cd /usr/local/bin
      ln -sf ../mesozoo/cli/mesozoo ../mesozoo/node_modules/node/bin/node .
      cp --remove-destination ${latestNats.path} nats-server`);
  }

  /** Runs a command on the first host, in the example. Returns all output; throws if it fails. */
  function run(command: string, variables: Record<string, string> = {}): Promise<string> {
    const exports = Object.entries(variables).map(([name, value]) => `export ${name}="${value}"\n`);
    const script = `cd ${directory}; exec 2>&1; ${exports.join('')}PATH=${commandsDirectory}:$PATH\n${command}`;
    const asNobody = `setpriv --reuid nobody --regid nogroup --clear-groups sh -c ${quoteShellWord(script)}`;
    return hosts[0]!.runOk(options.isUnprivileged ? asNobody : script, COMMAND_TIMEOUT_MS);
  }

  /** Runs the commands under a heading of the guide, and asserts the output that it shows. */
  async function runSection(heading: string, variables: Record<string, string> = {}) {
    const sections = readFileSync(join(root, 'docs/integrations', guideName), 'utf8').split(
      /^## /m,
    );
    const steps = listGuideSteps(sections.find((text) => text.startsWith(`${heading}\n`)) ?? '');
    expect(steps).not.toEqual([]);
    for (const { command, pattern } of steps) {
      const output = `${await run(command, variables)}\n`;
      expect(removeSlowNotices(output).replace(/ +$/gm, ''), command).toMatch(pattern);
    }
  }

  return { hosts, directory, run, runSection };
}
