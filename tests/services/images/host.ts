/**
 * A host for tests of services from images: a private Docker engine with iptables, and a cluster in
 * the engine's namespaces. Every port is free there, so tests use fixed ones. A second network
 * namespace stands for another machine.
 */
import assert from 'node:assert';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { dirname, join, resolve } from 'node:path';
import { pipeline } from 'node:stream';
import { connect, type NatsConnection } from 'nats';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { readLocalLogin } from '#supervisor/logins/login-files.ts';
import { TestEngine } from '../../executors/engine.ts';
import { BUSYBOX, providePlugins } from '../../prerequisites/docker.ts';

/** The address at which the other machine reaches the host. */
export const HOST_ADDRESS = '192.0.2.1';
const MESOZOO = resolve(import.meta.dirname, '../../../cli/mesozoo');
const NATS_PORT = 4222;

const CONNECT_OTHER_MACHINE = `
ip netns add outside
ip link add eth0 type veth peer name eth0 netns outside
ip address add ${HOST_ADDRESS}/24 dev eth0 && ip link set eth0 up
ip -n outside address add 192.0.2.2/24 dev eth0 && ip -n outside link set eth0 up
ip route add default via 192.0.2.2`;

export interface ClusterOptions {
  readonly agents?: number;
  /** Further options of `mesozoo up`. */
  readonly up?: readonly string[];
  /** Variables for the cluster's processes, such as MESOZOO_CPUS. */
  readonly env?: NodeJS.ProcessEnv;
}

export interface RunOptions {
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
}

export interface Outcome {
  readonly code: number;
  readonly stdout: string;
  /** Standard output, and then standard error. */
  readonly output: string;
}

/** Contents by relative path. A file that begins with "#!" is executable. */
export type Files = Readonly<Record<string, string>>;

export class ImageHost {
  /** Holds the cluster's data in `.mesozoo`, and the script `enter`, which runs a command on the host. */
  readonly directory: string;
  private readonly ownEngine: TestEngine | undefined;
  private client: Promise<NatsConnection> | undefined;

  private constructor(directory: string, engine?: TestEngine) {
    this.directory = directory;
    this.ownEngine = engine;
  }

  /**
   * Starts a host; with `false`, one without a cluster. If MESOZOO_TEST_HOST is set, returns the
   * running host of main.ts instead, which `close` leaves as it is.
   */
  static async open(cluster: ClusterOptions | false = {}): Promise<ImageHost> {
    if (process.env.MESOZOO_TEST_HOST) return new ImageHost(process.env.MESOZOO_TEST_HOST);
    const [engine] = await Promise.all([TestEngine.open({ iptables: true }), providePlugins()]);
    const host = new ImageHost(engine.directory, engine);
    // Other accounts must reach their sandboxes.
    chmodSync(host.directory, 0o755);
    writeFiles(host.directory, buildHostFiles(engine));
    await host.shell(CONNECT_OTHER_MACHINE);
    if (cluster) await host.startCluster(cluster);
    return host;
  }

  /** For stopping and starting the engine. */
  get engine(): TestEngine {
    assert(this.ownEngine, 'the engine of MESOZOO_TEST_HOST belongs to another process');
    return this.ownEngine;
  }

  async startCluster({ agents = 1, up = [], env = {} }: ClusterOptions = {}): Promise<void> {
    const size = ['--coords=1', '--masters=1', `--agents=${agents}`];
    await this.check(['mesozoo', 'up', '--detach', '--no-example', '--no-link', ...size, ...up], {
      // The only master keeps its session on a busy host.
      env: { MESOZOO_SESSION_TIMEOUT_SECONDS: '6', ...env },
    });
  }

  async close(): Promise<void> {
    await (await this.client)?.close();
    if (this.ownEngine === undefined) return;
    try {
      if (existsSync(join(this.directory, '.mesozoo'))) await this.mesozoo('down', '--now');
    } finally {
      await this.ownEngine.close();
    }
  }

  /** Runs a command on the host. Resolves also if it fails. */
  run(argv: readonly string[], { cwd = this.directory, env }: RunOptions = {}): Promise<Outcome> {
    const options = { cwd, env: { ...process.env, ...env } };
    return new Promise((done) =>
      execFile(join(this.directory, 'enter'), argv, options, (error, stdout, stderr) =>
        done({ code: error ? Number(error.code) || 1 : 0, stdout, output: stdout + stderr }),
      ).stdin!.end(),
    );
  }

  /** Resolves with the standard output, or rejects with all output. So do the next four methods. */
  async check(argv: readonly string[], options?: RunOptions): Promise<string> {
    const { code, stdout, output } = await this.run(argv, options);
    if (code !== 0) throw new Error(`"${argv.join(' ')}" exited with ${code}:\n${output}`);
    return stdout;
  }

  shell(script: string, options?: RunOptions): Promise<string> {
    return this.check(['sh', '-ec', script], options);
  }

  /** Runs a script on the other machine. */
  outside(script: string): Promise<string> {
    return this.check(['nsenter', '--net=/run/netns/outside', 'sh', '-ec', script]);
  }

  mesozoo(...args: string[]): Promise<string> {
    return this.check(['mesozoo', ...args]);
  }

  docker(...args: string[]): Promise<string> {
    return this.check(['docker', ...args]);
  }

  /** Calls an endpoint, such as `service.status`, as root. It costs far less than a command. */
  async request<Reply = Record<string, unknown>>(name: string, body: object = {}): Promise<Reply> {
    this.client ??= this.forward(NATS_PORT).then((port) => {
      const { user, password } = readLocalLogin(
        new DataDirectory(join(this.directory, '.mesozoo')),
      )!;
      return connect({ port, user, pass: password, maxReconnectAttempts: -1 });
    });
    const client = await this.client;
    return (await client.request(`mz.${name}`, JSON.stringify(body), { timeout: 30_000 })).json();
  }

  /** Like `request`, with the login of another user. */
  async requestAs(user: string, name: string, body: object): Promise<Record<string, unknown>> {
    const { password: pass } = await this.request<{ password: string }>('user.password', {
      name: user,
    });
    const client = await connect({
      port: await this.forward(NATS_PORT),
      user,
      pass,
      inboxPrefix: `_MZ_INBOX.user.${user}`,
      // NATS learns of a new user shortly after the master.
      waitOnFirstConnect: true,
      ignoreAuthErrorAbort: true,
    });
    const reply = client.request(`mz.as.${user}.${name}`, JSON.stringify(body), {
      timeout: 30_000,
    });
    return (await reply.finally(() => client.close())).json();
  }

  /** Returns a port of this process' 127.0.0.1 that leads to `port` of the host's. */
  async forward(port: number): Promise<number> {
    const server = createServer((socket) => {
      const relay = spawn(join(this.directory, 'enter'), [BUSYBOX, 'nc', '127.0.0.1', `${port}`], {
        cwd: '/',
      });
      pipeline(socket, relay.stdin, () => relay.kill());
      relay.stdout.pipe(socket);
    });
    await once(server.listen(0, '127.0.0.1').unref(), 'listening');
    return (server.address() as AddressInfo).port;
  }

  /** Writes files into a directory of the host, and returns its path. `bin` is on the PATH. */
  write(name: string, files: Files): string {
    const directory = join(this.directory, 'files', name);
    writeFiles(directory, files);
    return directory;
  }

  /**
   * Builds an image on busybox, and resolves with its id. `instructions` are the lines of a
   * Dockerfile that only configure, such as USER or VOLUME. `prepare` is a script that runs among
   * the `files`, outside of any container: `mkdir data; chown 70 data`.
   */
  async build(
    tag: string,
    instructions: readonly string[] = [],
    files: Files = {},
    prepare = '',
  ): Promise<string> {
    const cwd = mkdtempSync(join(this.directory, 'build-'));
    writeFiles(cwd, files);
    const needingBuild = instructions.filter((line) => /^(STOPSIGNAL|SHELL|RUN) /.test(line));
    const changes = ['ENV PATH=/bin', ...instructions]
      .filter((line) => !needingBuild.includes(line))
      .map((line) => `--change=${line}`);
    // Unlike a build, an import creates no container for each instruction.
    const script = `umask 022; ${prepare || ':'}
      tar --skip-old-files -xf ../layer.tar; chmod 755 .; tar -cf "$PWD.tar" .
      docker import "$@" "$PWD.tar" "$0"`;
    const id = await this.check(['sh', '-ec', script, tag, ...changes], { cwd });
    if (needingBuild.length === 0) return id.trim();
    const env = { DOCKER_BUILDKIT: '0', TEXT: [`FROM ${tag}`, ...needingBuild].join('\n') };
    return (
      await this.shell(`printenv TEXT | docker build --quiet --tag=${tag} -`, { env })
    ).trim();
  }

  /** Starts Debian's registry unless it runs, and resolves with its address, such as `127.0.0.1:5000`. */
  async startRegistry(login?: { user: string; password: string }): Promise<string> {
    const port = login ? 5001 : 5000;
    const addr = `127.0.0.1:${port}`;
    const config = {
      version: '0.1',
      storage: { filesystem: { rootdirectory: 'storage' } },
      http: { addr },
      ...(login && { auth: { htpasswd: { realm: 'test', path: 'htpasswd' } } }),
    };
    const cwd = this.write(`registry-${port}`, { 'config.yml': JSON.stringify(config) });
    const script = `! curl -s ${addr} || exit 0
      perl -e 'print "$ARGV[0]:", crypt $ARGV[1], q($2b$04$) . "." x 22' "$0" "$1" >htpasswd
      docker-registry serve config.yml >log 2>&1 &
      echo $! >pid
      until curl -s ${addr}; do kill -0 $! || { cat log; exit 1; }; sleep 0.1; done`;
    await this.check(['sh', '-ec', script, login?.user ?? '', login?.password ?? ''], { cwd });
    return addr;
  }
}

/** Docker's configuration is private, so that `docker login` changes nothing outside the host. */
function buildHostFiles({ directory, socket, namespacePid }: TestEngine): Files {
  const plugins = join(process.env.DOCKER_CONFIG ?? `${process.env.HOME}/.docker`, 'cli-plugins');
  return {
    // An account that may not read a listed directory gets no plug-ins, not even the system's.
    'docker/config.json': JSON.stringify({ cliPluginsExtraDirs: [plugins].filter(existsSync) }),
    enter: `#!/bin/sh
export PATH='${directory}/files/bin:${dirname(MESOZOO)}:${process.env.PATH}' no_proxy='*'
export DOCKER_HOST='unix://${socket}' DOCKER_CONFIG='${directory}/docker'
export MESOZOO_ANONYMOUS=off MESOZOO_CPU_PRIORITY=0 XDG_CONFIG_HOME='${directory}/config'
exec nsenter --target=${namespacePid} --net --mount env --chdir="$PWD" "$@"
`,
  };
}

function writeFiles(directory: string, files: Files): void {
  mkdirSync(directory, { recursive: true });
  for (const [name, text] of Object.entries(files)) {
    const path = join(directory, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text, { mode: text.startsWith('#!') ? 0o755 : 0o644 });
  }
}
