/** The steps of the upgrade drill that concern the definitions and volumes of services. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { ServiceStatus } from '../../../protocol/services/service-views.ts';
import type { Shell } from './load.ts';

/** Reaches the program as it is, although a file of release 1.1 could mean a reference by it. */
const LITERAL = '${{ index }} $${{ ${x}';

/** A service with a volume, in a file that release 1.0.0 accepts. */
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

/** Writes `app.json`, which needs the cluster version 1.1. Its migration writes `migrated`. */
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
