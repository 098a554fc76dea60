/** Interrupts an upgrade after its first host, and uses the cluster under a leader of each release. */
import { cpSync, existsSync, globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { releaseVersion } from '#runtime/process/version.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '#tests/operations/releases/build.ts';
import { packCheckout } from '#tests/operations/upgrade/release.ts';
import { ensurePythonModule } from '#tests/support/python.ts';
import { type DrillCluster, GPU_HOST, SERVERS } from '../drill/cluster.ts';
import { type Timeline, waitFor } from '../drill/timeline.ts';
import { DATA } from '../host.ts';
import { installOnce } from '../packages.ts';
import { sharePython } from '../python/interpreter.ts';
import { quote, requireSuccess } from '../shell.ts';
import { CREATE_PAYLOAD, DOWNLOADS, features, PRELUDE, PUBLISHER } from './features.ts';

const RELEASES = { previous: PREVIOUS_RELEASE, next: releaseVersion };
type Release = keyof typeof RELEASES;
const BOTH = ['previous', 'next'] as const;
const FOLLOW_TIMEOUT_MS = 3_600_000;
const NEXT_PACKAGE = '/mnt/next/lib/node_modules/mesozoo';
/** The hosts' own commands are those of the previous release. */
const CLIENTS = {
  previous: `export PYTHONPATH=/mnt/previous-python:/mnt/python-packages
    PATH=/mnt/python/bin:$PATH`,
  next: `export PYTHONPATH=${NEXT_PACKAGE}/integrations/python:/mnt/python-packages
    PATH=${NEXT_PACKAGE}/cli:${NEXT_PACKAGE}/cli/slurm/bin:/mnt/python/bin:$PATH`,
};

export class MixedReleases {
  private readonly cluster: DrillCluster;
  private readonly timeline: Timeline;
  /** The server that was upgraded. */
  private upgraded = '';

  constructor(cluster: DrillCluster, timeline: Timeline) {
    this.cluster = cluster;
    this.timeline = timeline;
  }

  async installClients(): Promise<void> {
    const { installation } = await buildEarlierRelease(PREVIOUS_RELEASE);
    const sources = {
      next: await installOnce(await packCheckout()),
      'previous-python': join(installation, 'integrations/python'),
      'python-packages': globSync(join(await ensurePythonModule(), '../lib/*/site-packages'))[0]!,
    };
    for (const [name, source] of Object.entries(sources))
      cpSync(source, this.path(name), { recursive: true, verbatimSymlinks: true });
    sharePython(this.cluster.lab);
    await this.cluster.runOk(CREATE_PAYLOAD);
  }

  /** Runs `action` while the command of each release follows a task's output, which must be whole. */
  async followDuring(action: () => Promise<void>): Promise<void> {
    const print = `i=0; until [ -e ../stop-followed ]; do seq $((i + 1)) $((i += 1000)); sleep 1; done
      echo $i >>count`;
    const script = `mesozoo submit --cpus 0.1 --on $AGENT -- bash -c ${quote(print)} >output
      seq $(<count) | cmp - output`;
    const followers = BOTH.flatMap((client) =>
      ['n1', GPU_HOST].map(async (agent) => {
        const variables = { NAME: `followed-${client}-${agent}`, AGENT: agent };
        const result = await this.run('head', client, variables, script, FOLLOW_TIMEOUT_MS);
        if (result.code !== 0) this.timeline.fail(`${variables.NAME}: ${result.all}`);
      }),
    );
    await action().finally(() => writeFileSync(this.path('stop-followed'), ''));
    await Promise.all(followers);
  }

  /** Kills the command during the first host's restart, which that host then completes. */
  async upgradeOneHost(): Promise<void> {
    const { cluster } = this;
    const head = cluster.getHost('head');
    const pid = await head.runOk('mesozoo upgrade /mnt/next.tgz --timeout 10m &>output & echo $!');
    const hasBegun = (name: string) =>
      globSync('releases/*', { cwd: cluster.getHost(name).path(DATA) }).includes(
        'releases/previous',
      );
    await waitFor('a host restarts', () => (SERVERS.some(hasBegun) ? [] : ['none has begun']), {
      intervalMs: 200,
    });
    await head.runOk(`kill -9 ${pid}`);
    this.upgraded = SERVERS.find(hasBegun)!;
    const row = new RegExp(`^${this.upgraded} +${releaseVersion}`, 'm');
    await waitFor(`${this.upgraded} is upgraded`, async () => {
      const { all } = await cluster.run('mesozoo upgrade status');
      return row.test(all) ? [] : [all];
    });
    await cluster.waitUntilHealthy();
  }

  async useUnderBothLeaders(): Promise<void> {
    expect((await this.findLeader()).version).toContain(PREVIOUS_RELEASE);
    await this.useFeatures('previous');
    await this.failOverTo('next');
    await this.useFeatures('next');
    await this.failOverTo('previous');
  }

  private async useFeatures(leader: Release): Promise<void> {
    for (const client of BOTH)
      await Promise.all(BOTH.map((agent) => this.useAgent(leader, client, agent)));
  }

  /** A failure goes to the timeline, so that one run shows all of them. */
  private async useAgent(leader: Release, client: Release, agent: Release): Promise<void> {
    const { timeline, upgraded } = this;
    const agents = { previous: GPU_HOST, next: upgraded };
    const host = SERVERS.filter((name) => name !== upgraded)[BOTH.indexOf(agent)]!;
    const NAME = `${leader}_leader_${client}_client_${agent}_agent`;
    const PEER = agents[agent === 'next' ? 'previous' : 'next'];
    const variables = { NAME, AGENT: agents[agent], PEER };
    const passed: string[] = [];
    const check = (feature: string, isPassed: boolean, output: string) =>
      isPassed ? passed.push(feature) : timeline.fail(`${NAME}, ${feature}: ${output}`);
    for (const [feature, script] of Object.entries(features)) {
      const { code, all } = await this.run(host, client, variables, script);
      check(feature, code === 0, `exit code ${code}\n${all.slice(-2000)}`);
    }
    if (client === 'next') {
      const { masters = [] } = await this.cluster.readStatus();
      const PORT = String(masters.find(({ version }) => version!.startsWith(releaseVersion))!.port);
      const { code, all } = await this.run(upgraded, client, { NAME, PORT }, DOWNLOADS);
      check('downloads', code === 0, all);
    }
    await this.runOk(host, client, NAME, 'mesozoo kill $NAME');
    timeline.note(`${NAME}: ${passed.join(', ')}`);
  }

  /** Kills leaders until one of `release` leads, while requests without a key arrive. */
  private async failOverTo(release: Release): Promise<void> {
    const { cluster } = this;
    const name = `keyless-to-${release}`;
    const published = this.runOk('head', 'next', name, PUBLISHER);
    const runs = this.path(`${name}/runs`);
    await waitFor('a request has run', () => (existsSync(runs) ? [] : ['none has']));
    for (let leader = await this.findLeader(); !leader.version!.startsWith(RELEASES[release]);) {
      const host = cluster.lab.hosts.find(({ address }) => address === leader.hostname)!;
      const { id, znode } = leader;
      this.timeline.note(`killing the leader, ${id} on ${host.name}`);
      await host.runOk(String.raw`kill -9 $(pgrep -f '^\S*node .*master/main.* --id ${id} ')`);
      await waitFor('another master leads', async () => {
        await cluster.waitUntilHealthy();
        leader = await this.findLeader();
        return leader.znode === znode ? [leader.id] : [];
      });
    }
    writeFileSync(this.path(`${name}/stop`), '');
    const count = Number(await published);
    const listUnfinished = async (): Promise<{ name: string; state: string }[]> =>
      JSON.parse(await this.runOk('head', 'next', name, 'mesozoo ps --name $NAME --json'));
    await waitFor('the requests have run', async () =>
      (await listUnfinished()).map((task) => JSON.stringify(task)),
    );
    const numbers = Array.from({ length: count }, (_, index) => String(index));
    expect(readFileSync(runs, 'utf8').trim().split('\n').sort()).toEqual(
      [...numbers, ...Array(count).fill('equal')].sort(),
    );
    this.timeline.note(`${name}: ${2 * count} requests have run once`);
  }

  private async findLeader() {
    const { masters = [] } = await this.cluster.readStatus();
    return masters.find(({ isLeader }) => isLeader)!;
  }

  private async runOk(host: string, client: Release, NAME: string, script: string) {
    return requireSuccess(script, await this.run(host, client, { NAME }, script));
  }

  /** Runs the script as `ada`, in the directory /mnt/$NAME. */
  private run(
    host: string,
    client: Release,
    variables: { NAME: string } & Record<string, string>,
    script: string,
    timeoutMs?: number,
  ) {
    const exports = Object.entries(variables).map(([name, value]) => `export ${name}=${value}`);
    const lines = [PRELUDE, CLIENTS[client], ...exports, 'mkdir -p /mnt/$NAME; cd /mnt/$NAME'];
    return this.cluster.getHost(host).run([...lines, script].join('\n'), 'ada', timeoutMs);
  }

  private path(name: string): string {
    return join(this.cluster.lab.outside, name);
  }
}
