/**
 * A private Docker engine with a busybox image, for one test file or benchmark. It has its own
 * network, mounts and /run, so the host's engine and bridge are unaffected, and it exits with the
 * process that started it.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Engine } from '#runtime/agent/containers/docker/engine.ts';
import { which } from '#supervisor/core/programs.ts';
import { BUSYBOX } from '../prerequisites/docker.ts';

export const IMAGE = 'busybox:test';
const run = promisify(execFile);

/**
 * Keeps the namespaces alive. When its input ends, it kills the processes left in them and in the
 * engine's cgroups.
 */
const NAMESPACE_HOLDER = `
mount -t tmpfs tmpfs /run && ${BUSYBOX} ip link set lo up && echo ready || exit 1
read _
own=$(readlink /proc/$$/ns/mnt)
[ "$own" ] && for pid in $(find /proc/[0-9]*/ns/mnt -lname "mnt:?$(echo "$own" | tr -dc 0-9)?" | cut -d/ -f3); do
  [ $pid = $$ ] || kill -9 $pid
done
groups=$(ls -d /sys/fs/cgroup/\${0##*/} /sys/fs/cgroup/*/\${0##*/})
for group in $groups; do kill -9 $(cat $group/*/cgroup.procs) && sleep 0.2; rmdir $group/*/ $group; done
umount -R -l "$0/data"; rm -rf --one-file-system "$0"`;

const ROOT_FILES = `
mkdir -p image/bin image/etc image/app image/tmp && chmod -R 755 image && chmod 1777 image/tmp
cp ${BUSYBOX} image/bin/busybox
cd image/bin && perl -e 'symlink "busybox", $_ for @ARGV' $(./busybox --list) && tar -C .. -cf ../../layer.tar .`;

export class TestEngine extends Engine {
  readonly directory: string;
  private readonly keeper: ChildProcess;
  private readonly settings: object;
  private daemon: ChildProcess | undefined;

  private constructor(directory: string, settings: object) {
    super(join(directory, 'docker.sock'));
    this.directory = directory;
    this.settings = settings;
    this.keeper = spawn('unshare', ['--net', '--mount', 'sh', '-c', NAMESPACE_HOLDER, directory], {
      stdio: ['pipe', 'pipe', 'ignore'],
      detached: true,
    });
  }

  /** `settings` are entries of daemon.json for every start. */
  static async open(settings: object = {}): Promise<TestEngine> {
    const engine = new TestEngine(mkdtempSync(join(tmpdir(), 'mesozoo-engine-')), settings);
    await once(engine.keeper.stdout!, 'data');
    // Started separately, as under systemd, so that it outlives dockerd.
    const config = join(engine.directory, 'containerd.toml');
    writeFileSync(
      config,
      'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]',
    );
    engine.spawn('containerd', '--config', config, '--root', '/run/containerd-root');
    await run('sh', ['-ec', ROOT_FILES], { cwd: engine.directory });
    // Stands in for the NVIDIA Container Toolkit, without which the engine refuses GPUs.
    writeFileSync(engine.gpuHook, '#!/bin/sh\n', { mode: 0o755 });
    await engine.start();
    await engine.docker('import', join(engine.directory, 'layer.tar'), IMAGE);
    return engine;
  }

  get gpuHook(): string {
    return join(this.directory, 'nvidia-container-runtime-hook');
  }

  /** A process in the engine's namespaces, for `nsenter`. */
  get namespacePid(): number {
    return this.keeper.pid!;
  }

  async start(settings: object = {}): Promise<void> {
    const { directory } = this;
    const config = {
      hosts: [`unix://${this.socket}`],
      'data-root': join(directory, 'data'),
      iptables: false,
      containerd: '/run/containerd/containerd.sock',
      pidfile: `/run/${crypto.randomUUID()}`,
      'cgroup-parent': directory.slice(directory.lastIndexOf('/')),
      'exec-opts': ['native.cgroupdriver=cgroupfs'],
    };
    const file = join(directory, 'daemon.json');
    writeFileSync(file, JSON.stringify({ ...config, ...this.settings, ...settings }));
    const daemon = this.spawn(
      'env',
      `PATH=${process.env.PATH}:${directory}`,
      which('dockerd')!,
      '--config-file',
      file,
    );
    this.daemon = daemon;
    while ((await this.request('HEAD /_ping').catch(() => 'away')) === 'away') {
      if (daemon.exitCode !== null) throw new Error(readFileSync(join(directory, 'log'), 'utf8'));
      await pause(50);
    }
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    if (this.daemon?.kill(signal)) await once(this.daemon, 'exit');
  }

  async close(): Promise<void> {
    this.keeper.stdin!.end();
    await once(this.keeper, 'exit');
  }

  /** Lists the names of all containers, running or not. */
  async containers(): Promise<string[]> {
    const all = await this.request<{ Names: string[] }[]>('GET /containers/json?all=1');
    return all.flatMap(({ Names }) => Names);
  }

  async docker(...args: string[]): Promise<string> {
    return (await run('docker', ['--host', `unix://${this.socket}`, ...args])).stdout;
  }

  /** Runs a command in the engine's network and returns its output. */
  async inNetwork(...argv: string[]): Promise<string> {
    return (await run('nsenter', [`--target=${this.keeper.pid}`, '--net', ...argv])).stdout;
  }

  /** Runs a process in the engine's namespaces until `close`. */
  spawn(...argv: string[]): ChildProcess {
    const log = openSync(join(this.directory, 'log'), 'a');
    const args = [`--target=${this.keeper.pid}`, '--net', '--mount', ...argv];
    const child = spawn('nsenter', args, { stdio: ['ignore', log, log] });
    closeSync(log);
    return child;
  }
}
