/** An account of an ImageHost, with a home and an engine of its own: rootless Docker or Podman. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Engine } from '#runtime/agent/containers/docker/engine.ts';
import { findChildren } from '#supervisor/children/orphans.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { UNPACKED_ROOT } from '../../../prerequisites/debian.ts';
import { ensureCondaProgram } from '../../../support/conda.ts';
import type { Files, ImageHost } from '../host.ts';

export const NOBODY = 65_534;
export const UP =
  'up --data .mesozoo --detach --no-example --no-link --coords=1 --masters=1 --agents=1';

/** Gives `nobody` what an ordinary account has. The mounts are private to the host. */
const PREPARE_HOST = `[ ! -e /run/etc ] || exit 0
mkdir /run/etc /run/etc-work /run/etc/containers /run/lib /run/lib-work
echo nobody:200000:65536 | tee /run/etc/subuid >/run/etc/subgid
echo '{"default": [{"type": "insecureAcceptAnything"}]}' >/run/etc/containers/policy.json
cp -L /etc/hosts /etc/resolv.conf /run/etc; chmod -R a+rX /run/etc
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work /etc
mount -t overlay overlay -o lowerdir=/var/lib,upperdir=/run/lib,workdir=/run/lib-work /var/lib
for path in /dev/net /dev/shm; do mount -t tmpfs tmpfs $path; done
mknod -m 666 /dev/net/tun c 10 200`;

export class Account {
  readonly home: string;
  readonly socket: string;
  private readonly host: ImageHost;
  private readonly prefix: readonly string[];
  private daemon: ChildProcess | undefined;

  private constructor(host: ImageHost, uid: number) {
    this.host = host;
    this.home = mkdtempSync(join(host.write('', {}), 'h'));
    // Podman limits the length of this path.
    const runtime = `/run/${this.home.slice(-6)}`;
    this.socket = join(this.home, 'docker.sock');
    this.prefix = [
      ...['setpriv', `--reuid=${uid}`, `--regid=${uid}`, '--clear-groups', '--pdeathsig=TERM'],
      ...['env', '-u', 'DOCKER_HOST', '-u', 'DOCKER_CONFIG', '-u', 'XDG_CONFIG_HOME'],
      ...['-u', 'MESOZOO_CONFIG', '-u', 'USER', `--chdir=${this.home}`],
      ...[`HOME=${this.home}`, `XDG_RUNTIME_DIR=${runtime}`],
      // The only master keeps its session on a busy host.
      'MESOZOO_SESSION_TIMEOUT_SECONDS=10',
    ];
  }

  static async open(host: ImageHost, uid: number): Promise<Account> {
    const account = new Account(host, uid);
    await host.shell(PREPARE_HOST);
    await host.shell(`chown ${uid}:${uid} ${account.home}`);
    await account.shell(`mkdir -m 700 $XDG_RUNTIME_DIR .docker; cp ../../docker/config.json .docker
      docker context create own --docker host=unix://${account.socket}; docker context use own`);
    return account;
  }

  /** Runs a script in the home. Resolves with both of its streams, or rejects. */
  shell(script: string): Promise<string> {
    return this.host.check([...this.prefix, 'sh', '-ec', `exec 2>&1; ${script}`]);
  }

  write(files: Files): void {
    this.host.write(this.home.slice(dirname(this.home).length), files);
  }

  /** Copies images from the host's engine. */
  async load(...tags: string[]): Promise<void> {
    await this.host.shell(`docker save ${tags.join(' ')} | docker -H unix://${this.socket} load`);
  }

  startDocker(): Promise<void> {
    const script = join(UNPACKED_ROOT, 'usr/share/docker.io/contrib/dockerd-rootless.sh');
    return this.start(script, `--host=unix://${this.socket}`);
  }

  /** Version 4 is Debian's. Both use the network helpers of conda-forge's. */
  async startPodman(version: 4 | 5): Promise<void> {
    const newer = await ensureCondaProgram('podman');
    const helpers = ['../../lib/podman', '../../libexec/podman'].map((path) => join(newer, path));
    this.write({
      'containers.conf': `[containers]
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
[network]
network_backend = "netavark"
network_config_dir = "${this.home}/networks"
default_rootless_network_cmd = "slirp4netns"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
helper_binaries_dir = ${JSON.stringify([...helpers, '/usr/bin'])}`,
    });
    await this.start(
      `CONTAINERS_CONF=${this.home}/containers.conf`,
      version === 5 ? newer : join(UNPACKED_ROOT, 'usr/bin/podman'),
      ...[`--root=${this.home}/storage`, '--storage-driver=vfs'],
      ...['system', 'service', '--time=0', `unix://${this.socket}`],
    );
  }

  killAgent(): void {
    const children = findChildren(new DataDirectory(join(this.home, '.mesozoo')));
    process.kill(children.find(({ name }) => name === 'agent-1')!.pid, 'SIGKILL');
  }

  async close(): Promise<void> {
    await this.shell(`set +e; [ ! -e .mesozoo ] || mesozoo down
      docker ps -aq | xargs -r docker rm -f
      cat $XDG_RUNTIME_DIR/libpod/tmp/pause.pid | xargs -r kill -9`);
    if (this.daemon?.kill()) await once(this.daemon, 'exit');
    // Podman forks copies of itself, of which one can outlive it.
    await this.host.run(['pkill', '-KILL', '--full', `unix://${this.socket}$`]);
  }

  private async start(...argv: string[]): Promise<void> {
    this.daemon = this.host.engine.spawn(...this.prefix, ...argv);
    while ((await new Engine(this.socket).ping()) !== undefined) {
      if (this.daemon.exitCode !== null)
        throw new Error(readFileSync(join(this.host.directory, 'log'), 'utf8').slice(-2000));
      await pause(100);
    }
  }
}
