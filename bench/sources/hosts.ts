/** A laptop, and a server with a default cluster and sshd. They share only a link. */
import { copyFileSync } from 'node:fs';
import { which } from '#supervisor/core/programs.ts';
import type { LabHost } from '#tests/hosts/lab/host.ts';
import type { Lab } from '#tests/hosts/lab/lab.ts';
import { quote } from '#tests/hosts/lab/shell.ts';

/** On each host's ext4. */
export const WORK = '/var/lib/bench';
const TICK_MS = 10;
const LINK_BYTES = `$(awk '/eth0:/ { print $2 + $10 }' /proc/net/dev)`;

export interface Cost {
  readonly stdout: string;
  readonly wallMs: number;
  /** Of the cluster's processes and their tasks. */
  readonly serverCpuMs: number;
  /** In both directions, with the headers of all layers. */
  readonly linkBytes: number;
  readonly clientCpuMs: number;
  readonly clientMib: number;
}

export class Hosts {
  readonly laptop: LabHost;
  readonly server: LabHost;

  static async start(lab: Lab): Promise<Hosts> {
    const server = await lab.startCluster();
    const laptop = await lab.addInstalledHost('laptop');
    // The cluster listens beyond loopback, with TLS, only once a host has joined.
    await lab.join(laptop);
    await laptop.runOk('mesozoo down');
    await server.runOk('mesozoo user add ada');
    const login = await server.runOk('mesozoo user login ada');
    const key = await laptop.runOk(
      `set -e; (eval ${quote(login)}; mesozoo context add prod --use >/dev/null)
      mkdir -p ${WORK} .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/*.pub`,
    );
    copyFileSync(which('sshd')!, server.path('/opt/sshd'));
    await server.runOk(
      `set -e; id sshd || useradd --system sshd; mkdir -p ${WORK} /run/sshd .ssh
      echo ${quote(key)} >.ssh/authorized_keys; usermod -p '*' root
      ssh-keygen -q -t ed25519 -N '' -f key; /opt/sshd -f /dev/null -h ~/key`,
    );
    await laptop.runOk('ssh-keyscan -T 60 head >.ssh/known_hosts');
    return new Hosts(laptop, server);
  }

  private constructor(laptop: LabHost, server: LabHost) {
    this.laptop = laptop;
    this.server = server;
  }

  /** Runs a command on the laptop. */
  async measure(command: string): Promise<Cost> {
    const beforeMs = await this.readServerCpuMs();
    const output = await this.laptop.runOk(
      `set -e; cd ${WORK}; bytes=${LINK_BYTES}; start=$EPOCHREALTIME
      /usr/bin/time -f '%M %U %S' -o peak ${command}
      echo $start $EPOCHREALTIME $bytes ${LINK_BYTES} $(<peak)`,
    );
    const lines = output.split('\n');
    const [start, end, before, after, peakKib, user, system] = lines.pop()!.split(' ').map(Number);
    return {
      stdout: lines.join('\n'),
      wallMs: (end! - start!) * 1000,
      serverCpuMs: (await this.readServerCpuMs()) - beforeMs,
      clientCpuMs: (user! + system!) * 1000,
      linkBytes: after! - before!,
      clientMib: peakKib! / 1024,
    };
  }

  /** Returns the cpu time of a command on the server. */
  async measureCpuMs(command: string): Promise<number> {
    const times = await this.server.runOk(`cd ${WORK}; TIMEFORMAT='%U %S'; (time ${command}) 2>&1`);
    return times.split(' ').reduce((sum, seconds) => sum + Number(seconds) * 1000, 0);
  }

  /** Returns the highest memory that a master has had so far. */
  async readMasterPeakMib(): Promise<number> {
    const lines = await this.server.runOk(
      `for pid in $(pgrep -f '[m]aster'); do grep VmHWM /proc/$pid/status; done`,
    );
    return Math.max(...lines.match(/\d+/g)!.map(Number)) / 1024;
  }

  /** Includes the processes that have ended, as the children of others. */
  private async readServerCpuMs(): Promise<number> {
    const ticks = await this.server.runOk(
      `cat /proc/[0-9]*/stat 2>/dev/null | sed 's/.*) //' |
      awk '{ sum += $12 + $13 + $14 + $15 } END { print sum }'`,
    );
    return Number(ticks) * TICK_MS;
  }
}
