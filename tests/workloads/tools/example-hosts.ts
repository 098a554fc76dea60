/**
 * A cluster of three hosts in namespaces, which share a copy of an example. The programs under test
 * listen on fixed ports of all interfaces, and this network has no route to any other.
 */
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { commandsDirectory } from '../../../cli/slurm/command.ts';
import { listGuideSteps } from '../../guide-steps.ts';
import { natsPrograms } from '../../hosts/nats-programs.ts';
import { Network } from '../../hosts/network.ts';

const root = resolve(import.meta.dirname, '../../..');
const HOST_OPTIONS = '--no-link --data /var/lib/mesozoo';
const env = { MESOZOO_CPUS: '2', MESOZOO_MEM: '4096', LANG: 'C.UTF-8' };

/** Registers the cluster's hooks for one test file. The names are in examples/ and docs/guides/. */
export function createExampleHosts(exampleName: string, guideName: string) {
  const network = new Network(0);
  const { hosts } = network;
  const directory = join(network.directory, exampleName);
  const sections = readFileSync(join(root, 'docs/guides', guideName), 'utf8').split(/^## /m);

  beforeAll(async () => {
    cpSync(join(root, 'examples', exampleName), directory, { recursive: true });
    for (const name of ['node1', 'node2', 'node3']) await network.add(name, env);
    const hostsFile = join(network.directory, 'hosts');
    const entries = hosts.map(({ address, name }) => `${address} ${name}\n`);
    writeFileSync(hostsFile, `127.0.0.1 localhost\n${entries.join('')}`);
    for (const host of hosts) {
      await host.runOk(`mount --bind ${hostsFile} /etc/hosts`);
      symlinkSync(process.execPath, host.path('/usr/local/bin/node'));
      symlinkSync(natsPrograms.debian.path, host.path('/usr/local/bin/nats-server'));
      symlinkSync(join(root, 'cli/launcher/mesozoo.mjs'), host.path('/usr/local/bin/mesozoo'));
    }
    await run(`mesozoo up --detach --no-example --coords 1 --masters 1 ${HOST_OPTIONS}`);
    for (const host of hosts.slice(1)) {
      const [token] = /mz1\.[^"'\s]+/.exec(await run('mesozoo host invite --json'))!;
      await host.runOk(`mesozoo join ${token} ${HOST_OPTIONS}`);
    }
  });
  afterAll(() => network.close());

  /** Runs a command on the first host, in the example. Returns all output; throws if it fails. */
  function run(command: string, variables: Record<string, string> = {}): Promise<string> {
    const exports = Object.entries(variables).map(([name, value]) => `export ${name}="${value}"\n`);
    return hosts[0]!.runOk(
      `cd ${directory}; exec 2>&1; ${exports.join('')}PATH=${commandsDirectory}:$PATH\n${command}`,
    );
  }

  /** Runs the commands under a heading of the guide, and asserts the output that it shows. */
  async function runSection(heading: string, variables: Record<string, string> = {}) {
    const steps = listGuideSteps(sections.find((text) => text.startsWith(`${heading}\n`)) ?? '');
    expect(steps).not.toEqual([]);
    for (const { command, pattern } of steps) {
      const output = `${await run(command, variables)}\n`;
      // A busy host causes notices about slow replies.
      expect(output.replace(/^.*still trying\n| +$/gm, ''), command).toMatch(pattern);
    }
  }

  return { hosts, directory, run, runSection };
}
