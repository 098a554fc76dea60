/** The steps of the upgrade drill that concern the definitions and volumes of services. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { ServiceStatus, ServiceSummary } from '#protocol/services/service-views.ts';
import type { Shell } from './load.ts';

/** Reaches the program as it is, because the file does not set `interpolate`. */
const LITERAL = '${{ index }} $${{ ${x}';

/** A service with a volume. */
export class StatefulService {
  private readonly shell: Shell;
  private readonly tags: string[] = [];

  constructor(shell: Shell) {
    this.shell = shell;
  }

  /** Each start appends a line to a file on the volume, and copies that file to the shell's directory. */
  async deploy(tag: string, sizeMiB: number, mesozoo = 'mesozoo'): Promise<void> {
    const { directory, run } = this.shell;
    const service = {
      name: 'db',
      command: `echo "${tag} $TEXT" >> data/starts && cp data/starts '${directory}/db.starts' && touch ready && exec sleep 3600`,
      env: { TEXT: LITERAL },
      files: [{ path: 'db.conf', data: LITERAL }],
      healthCheck: { command: 'test -e ready' },
      resources: { cpus: 0.01, mem: 64 },
      volumes: [{ name: 'data', sizeMiB }],
    };
    writeFileSync(join(directory, 'db.json'), JSON.stringify(service));
    await run(`${mesozoo} service apply db.json`);
    this.tags.push(tag);
  }

  /** Expects one start for each deployment, all on the same volume. */
  async check(sizeMiB: number): Promise<void> {
    const { directory, run } = this.shell;
    const getStatus = async (): Promise<ServiceStatus> =>
      JSON.parse(await run('mesozoo service status db --json 2>/dev/null'));
    await expect
      .poll(getStatus, { timeout: 60_000, interval: 500 })
      .toMatchObject({ state: 'healthy', version: this.tags.length, instances: [{ restarts: 0 }] });
    expect(readFileSync(join(directory, 'db.starts'), 'utf8')).toBe(
      this.tags.map((tag) => `${tag} ${LITERAL}\n`).join(''),
    );
    expect(await run('mesozoo volume ls --json')).toMatch(new RegExp(`"sizeMiB": ?${sizeMiB},`));
  }
}

const CHECK = { command: 'true' };
const VALUES: Record<string, Partial<ServiceInput>> = {
  omitted: { healthCheck: CHECK },
  delays: {
    healthCheck: { ...CHECK, delaySeconds: 15 },
    shutdown: { delaySeconds: 1 },
    killGraceSeconds: 30,
  },
  written: {
    healthCheck: { ...CHECK, delaySeconds: 15, gracePeriodSeconds: 10 },
    update: { maxSurge: 1, maxUnavailable: 0, minReadySeconds: 1 },
    killGraceSeconds: 3,
  },
};

/** The drill's cluster has this many agents. */
export const AGENTS = 2;

/**
 * Services whose files omit or write defaults, and never change. They are `per-agent`, because the
 * leader moves any other instance if a busy host takes over 40 s to restart its agent.
 */
export class UnchangedServices {
  private readonly shell: Shell;
  private readonly services: Record<string, Partial<ServiceInput>> = {};

  constructor(shell: Shell) {
    this.shell = shell;
  }

  /** Adds a service for each set of values. */
  async deploy(tag: string, mesozoo: string): Promise<void> {
    const { services, shell } = this;
    for (const [kind, values] of Object.entries(VALUES))
      services[`${kind}-${tag}`] = {
        command: `echo $MESOZOO_SERVICE >> '${shell.directory}/unchanged.starts'; exec sleep 3600`,
        count: 'per-agent',
        resources: { cpus: 0.01, mem: 32, ports: 1 },
        ...values,
      };
    writeFileSync(join(shell.directory, 'unchanged.json'), JSON.stringify({ services }));
    await shell.run(`${mesozoo} service apply unchanged.json`);
  }

  /** Applies the files again. Expects that each service has had one version, and one start on each agent. */
  async check(mesozoo: string): Promise<void> {
    const { directory, run } = this.shell;
    const names = Object.keys(this.services).sort();
    const plan = await run(`${mesozoo} service plan unchanged.json`);
    for (const name of names) expect(plan).toContain(`${name} would not change`);
    await run(`${mesozoo} service apply unchanged.json`);
    const all: ServiceSummary[] = JSON.parse(await run(`${mesozoo} service ls --json 2>/dev/null`));
    expect(all.filter(({ name }) => names.includes(name))).toMatchObject(
      names.map((name) => ({ name, version: 1 })),
    );
    const starts = readFileSync(join(directory, 'unchanged.starts'), 'utf8').trim().split('\n');
    // The status of a service that has started again says why its first task has ended.
    const statuses: string[] = [];
    for (const name of names)
      if (starts.filter((started) => started === name).length > AGENTS)
        statuses.push(await run(`${mesozoo} service status ${name}`));
    expect(starts.sort(), statuses.join('\n')).toEqual(
      names.flatMap((name) => Array(AGENTS).fill(name)),
    );
  }
}

/** Writes `app.json`. Its migration writes `migrated`. */
export function writeApplication({ directory }: Shell): void {
  const worker = {
    command: 'exec sleep 3600',
    resources: { cpus: 0.01, mem: 64 },
    update: { minReadySeconds: 1 },
    singleton: true,
    killSignal: 'SIGINT',
    dependsOn: ['db'],
    beforeDeploy: { command: `echo \${{ service.web.port }} >> '${directory}/migrated'` },
  };
  writeFileSync(join(directory, 'app.json'), JSON.stringify({ services: { worker } }));
}
