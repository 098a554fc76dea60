/** A laptop, and a server with a default cluster and sshd. They share only a link. */
import { copyFileSync, globSync, readFileSync, statSync } from 'node:fs';
import { tryRead, tryReadText } from '#runtime/basics/try-read.ts';
import { which } from '#supervisor/core/programs.ts';
import type { LabHost } from '#tests/hosts/lab/host.ts';
import type { Lab } from '#tests/hosts/lab/lab.ts';
import { quote } from '#tests/hosts/lab/shell.ts';
import { cpuTimeWithChildrenMs } from '../load/cpu-time.ts';

/** On each host's ext4. */
export const WORK = '/var/lib/bench';
const LINK_BYTES = `$(awk '/eth0:/ { print $2 + $10 }' /proc/net/dev)`;

export interface Cost {
  readonly stdout: string;
  readonly wallMs: number;
  /** Of the cluster's processes and their tasks. */
  readonly serverCpuMs: number;
  /** In both directions, with the headers of all layers. */
  readonly linkBytes: number;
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
    const readCpuMs = () => cpuTimeWithChildrenMs(this.listServerPids());
    const beforeMs = readCpuMs();
    const output = await this.laptop.runOk(
      `set -e; cd ${WORK}; bytes=${LINK_BYTES}; start=$EPOCHREALTIME
      /usr/bin/time -f %M -o peak ${command}
      echo $start $EPOCHREALTIME $bytes ${LINK_BYTES} $(<peak)`,
    );
    const lines = output.split('\n');
    const [start, end, before, after, peakKib] = lines.pop()!.split(' ').map(Number);
    return {
      stdout: lines.join('\n'),
      wallMs: (end! - start!) * 1000,
      serverCpuMs: readCpuMs() - beforeMs,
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
  readMasterPeakMib(): number {
    const masters = this.listServerPids().filter((pid) =>
      /\bmaster\b/.test(tryReadText(`/proc/${pid}/cmdline`) ?? ''),
    );
    const readKib = (pid: number) =>
      /VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1];
    return Math.max(...masters.map(readKib).map(Number)) / 1024;
  }

  private listServerPids(): number[] {
    const readNamespace = (path: string) => tryRead(() => statSync(`${path}/ns/net`).ino);
    const own = readNamespace(this.server.path('/proc/1'));
    return globSync('/proc/[0-9]*')
      .filter((path) => readNamespace(path) === own)
      .map((path) => Number(path.slice('/proc/'.length)));
  }
}
