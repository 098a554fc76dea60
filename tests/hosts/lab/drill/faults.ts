/** The kinds of faults that the drill gives a host. */
import { copyFileSync } from 'node:fs';
import manifest from '../../../../package.json' with { type: 'json' };
import type { BootOptions, LabHost } from '../host.ts';
import { type DrillCluster, HOSTS, REFUSED_COPY } from './cluster.ts';
import { waitFor } from './timeline.ts';

export const NEXT_VERSION = manifest.version.replace(/^(\d+\.\d+)\..*/, '$1.99');

export interface Fault {
  /** Matches the problem in `status`, which must also name the host. Absent if it heals by itself. */
  readonly symptom?: RegExp;
  /** The host's coord and master keep running, so those of another host may fail meanwhile. */
  readonly sparesServers?: boolean;
  /** Returns the function that heals the fault. */
  inject(host: LabHost, cluster: DrillCluster): Promise<() => unknown>;
}

const DOWN = /^host \S+ is down/;

const table = {
  'power-cut': {
    symptom: DOWN,
    async inject(host) {
      await host.cutPower();
      return () => host.boot();
    },
  },
  'no-homes': {
    symptom: /cannot start.*\/home is not mounted/,
    async inject(host) {
      await reboot(host, { withoutHomes: true });
      return () => host.mount();
    },
  },
  'no-accounts': {
    symptom: /cannot start.*\b(user|account)\b/,
    async inject(host) {
      await reboot(host, { withoutAccounts: true });
      return () => host.startAccounts();
    },
  },
  'hung-mount': {
    symptom: /cannot start.*directory/,
    sparesServers: true,
    async inject(host) {
      await host.hangMount();
      return () => host.releaseMount();
    },
  },
  'full-disk': {
    symptom: /disk is full/,
    async inject(host) {
      await host.fillDisk();
      return () => host.freeDisk();
    },
  },
  copy: {
    symptom: REFUSED_COPY,
    async inject(host, { lab }) {
      const copy = await lab.copyHost(host, `twin${lab.hosts.length}`);
      await copy.boot();
      return () => copy.cutPower();
    },
  },
  'new-address': {
    symptom: DOWN,
    async inject(host, cluster) {
      await host.cutPower();
      await host.changeAddress();
      return async () => {
        await host.boot();
        await waitForAddress(host, cluster);
      };
    },
  },
  'new-address-while-up': {
    async inject(host, cluster) {
      await host.changeAddress();
      return () => waitForAddress(host, cluster);
    },
  },
  down: {
    symptom: DOWN,
    async inject(host) {
      await host.runOk('mesozoo down');
      return () => host.startUnit();
    },
  },
  'agent-crash': {
    sparesServers: true,
    async inject(host) {
      await host.runOk(String.raw`kill -9 $(pgrep -f '^\S*node .*agent/main')`);
      // The supervisor restarts the agent.
      return () => undefined;
    },
  },
} satisfies Record<string, Fault>;

export type FaultKind = keyof typeof table;
export const faults: Readonly<Record<FaultKind, Fault>> = table;

async function reboot(host: LabHost, options: BootOptions): Promise<void> {
  await host.cutPower();
  await host.boot(options);
}

async function waitForAddress(host: LabHost, cluster: DrillCluster): Promise<void> {
  await waitFor(`"host ls" has ${host.name} at ${host.address}`, async () => {
    const { all } = await cluster.run('mesozoo host ls');
    return new RegExp(`^${host.name} +${host.address} `, 'm').test(all) ? [] : [all];
  });
}

/** Upgrades all hosts to the package, whose version is `NEXT_VERSION`. */
export async function upgrade(host: LabHost, packageFile: string): Promise<void> {
  copyFileSync(packageFile, host.path('/root/next.tgz'));
  await host.runOk('mesozoo upgrade next.tgz && mesozoo upgrade finalize');
  const status = await host.runOk('mesozoo upgrade status');
  if (!HOSTS.every((name) => new RegExp(`^${name} +${NEXT_VERSION}`, 'm').test(status)))
    throw new Error(`not all hosts run ${NEXT_VERSION}:\n${status}`);
}
