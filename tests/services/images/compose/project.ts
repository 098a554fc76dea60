/** Runs one case under Compose or under mesozoo, and observes both in the same way. */
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import type { ServiceStatus, ServiceSummary } from '#protocol/services/service-views.ts';
import { Engine } from '#runtime/agent/containers/docker/engine.ts';
import { HOST_ADDRESS, type ImageHost } from '../host.ts';
import type { ComposeCase } from './cases.ts';

export const POLLING = { timeout: 90_000, interval: 1500 };

/** `last` is for a log whose earlier lines depend on the replica, or on an anonymous volume. */
const FUNCTIONS = `
get() { busybox timeout 10 busybox wget -Y off -qO- "$@"; }
last() { text=$(get "$1"); echo "$text" | tail -n 1; }
try() { if "$@" >/dev/null 2>&1; then echo "worked: $*"; else echo "failed: $*"; fi; }
outside() { nsenter --net=/run/netns/outside curl -fm 10 ${HOST_ADDRESS}:$1/log; }`;
const DESCRIBE_PROCESS = `pwd; xargs -0 </proc/1/cmdline; grep -E '^(Uid|Gid|Groups|CapBnd)' /proc/1/status`;

const commands = {
  compose: { up: 'docker compose up --detach', down: 'docker compose down' },
  mesozoo: { up: 'mesozoo service apply compose.yaml', down: 'mesozoo service rm -f compose.yaml' },
};

interface Container {
  readonly Id: string;
  readonly Names: readonly string[];
  readonly Labels: Readonly<Record<string, string>>;
}

interface Inspected {
  readonly State: { readonly Pid: number };
  readonly HostConfig: Record<'Memory' | 'NanoCpus' | 'CpuQuota' | 'PidsLimit', number>;
}

export class RunningProject {
  private readonly host: ImageHost;
  private readonly engine: Engine;
  private readonly system: keyof typeof commands;
  private readonly example: ComposeCase;
  private readonly cwd: string;

  constructor(host: ImageHost, system: RunningProject['system'], example: ComposeCase) {
    this.host = host;
    this.engine = new Engine(join(host.directory, 'docker.sock'));
    this.system = system;
    this.example = example;
    this.cwd = host.write(join(system, example.name), {
      'compose.yaml': example.compose,
      ...example.files,
    });
  }

  /** Yields the name of each phase once it is reached. */
  async *runPhases(): AsyncGenerator<string> {
    const { down } = commands[this.system];
    try {
      await this.up(1);
      yield 'up';
      await this.crash();
      yield 'crash';
      await this.up(2);
      yield 'update';
      const ids = (await this.listContainers()).map(({ id }) => id);
      await this.shell(down);
      expect((await this.listAll()).filter(({ Id }) => ids.includes(Id))).toEqual([]);
      await vi.waitFor(async () => {
        const stopped = await this.host.docker('ps', '--all', '--quiet', '--no-trunc');
        expect(ids.filter((id) => stopped.includes(id))).toEqual([]);
      }, POLLING);
      await this.up(2);
      yield 'up again';
    } finally {
      await this.shell(`${down} --volumes`);
    }
  }

  /** Rejects if a script fails. */
  async observe(phase: string): Promise<string> {
    const { inside, onHost } = this.example;
    const parts: string[] = [];
    for (const { service, id } of await this.listContainers()) {
      const script = [FUNCTIONS, inside[service], DESCRIBE_PROCESS].join('\n');
      const { Memory, NanoCpus, CpuQuota, PidsLimit } = (await this.inspect(id)).HostConfig;
      parts.push(
        `${service}: memory ${Memory}, cpus ${NanoCpus / 1e9 || CpuQuota / 1e5}, processes ${PidsLimit}`,
        await this.host.docker('exec', `--env=PHASE=${phase}`, id, 'sh', '-ec', script),
      );
    }
    return [...parts, await this.shell(`${FUNCTIONS}\n${onHost}`)].join('\n');
  }

  private async up(tag: number): Promise<void> {
    await this.shell(`printf 'TAG=${tag}\\nTOKEN=from-dotenv\\n' >.env`);
    if (this.example.compose.includes('build:')) await this.shell('docker compose build');
    await this.shell(commands[this.system].up);
  }

  /** Docker restarts no container after `docker kill`. */
  private async crash(): Promise<void> {
    const listPids = async () => {
      const own = (await this.listContainers()).filter(
        ({ service }) => service === this.example.crashes,
      );
      return Promise.all(own.map(async ({ id }) => (await this.inspect(id)).State.Pid));
    };
    const before = await listPids();
    expect(before[0]).toBeGreaterThan(0);
    process.kill(before[0]!, 'SIGKILL');
    await vi.waitFor(async () => {
      expect((await listPids()).filter((pid) => pid > 0 && pid !== before[0])).toHaveLength(
        before.length,
      );
    }, POLLING);
  }

  /** Lists the project's running containers, by the name of their service in the Compose file. */
  private async listContainers(): Promise<{ service: string; id: string }[]> {
    const tasks = this.system === 'mesozoo' ? await this.listTasks() : new Map<string, string>();
    const findService = ({ Labels, Names }: Container) =>
      Labels['com.docker.compose.project.working_dir'] === this.cwd
        ? Labels['com.docker.compose.service']
        : tasks.get(/^\/mesozoo-([^.]*)/.exec(Names[0]!)?.[1] ?? '');
    return (await this.listAll())
      .map((one) => ({ service: findService(one) ?? '', id: one.Id }))
      .filter(({ service }) => service !== '')
      .sort((a, b) => a.service.localeCompare(b.service));
  }

  private async listTasks(): Promise<Map<string, string>> {
    const application = this.example.name.replace('_', '--');
    const { services } = await this.host.request<{ services: ServiceSummary[] }>('service.list');
    const tasks = new Map<string, string>();
    for (const { name } of services.filter((one) => one.application === application)) {
      const { instances } = await this.host.request<ServiceStatus>('service.status', { name });
      const service = name.slice(application.length + 1).replace('-', '_');
      for (const { taskId } of instances) if (taskId) tasks.set(taskId, service);
    }
    return tasks;
  }

  private listAll(): Promise<Container[]> {
    return this.engine.request('GET /containers/json');
  }

  private inspect(id: string): Promise<Inspected> {
    return this.engine.request(`GET /containers/${id}/json`);
  }

  private shell(script: string): Promise<string> {
    return this.host.shell(script, { cwd: this.cwd });
  }
}
