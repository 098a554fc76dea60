/** What people do on the cluster day after day, and the checks that nothing of it disappears. */
import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import type { CallRequest } from '#protocol/nats/calls.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { SeededRandom } from '#simulation/core/random.ts';
import { SERVERS } from '../drill/cluster.ts';
import { type Timeline, waitFor } from '../drill/timeline.ts';
import type { AgingCluster } from './cluster.ts';

/** Work that takes several days. It yields the number of days for which it rests. */
type Activity = AsyncGenerator<number, void>;
type Submission = CallRequest<'task.submit'>;

const SHOP_PORT = 8700;
const SHOP = `use IO::Socket::INET;
  my $server = IO::Socket::INET->new(LocalPort => $ENV{PORT0}, Listen => 9, ReuseAddr => 1) or die;
  $SIG{PIPE} = 'IGNORE';
  while (my $client = $server->accept) { print $client "$ENV{VERSION}\\n"; close $client }`;
/** Files on a host that has left are unreachable, so the checked work stays on the servers. */
const SMALL_ON_SERVERS = {
  resources: { cpus: 0.1, mem: 64 },
  constraints: [{ attribute: 'hostname', in: SERVERS }],
};
const POLLING = { intervalMs: 250 };
/** The last day on which output and keys must still exist, counted from their last use. */
const KEPT_DAYS = 6;
const HISTORY_DAYS = 3 * 365;

export class Work {
  /** Set while the nightly dump is made to hang. */
  isDumpHung = false;
  private readonly cluster: AgingCluster;
  private readonly timeline: Timeline;
  private readonly random: SeededRandom;
  private readonly dueDays = new Map<Activity, number>();
  private readonly slurmJobs: { day: number; line: string }[] = [];

  constructor(cluster: AgingCluster, timeline: Timeline, random: SeededRandom) {
    this.cluster = cluster;
    this.timeline = timeline;
    this.random = random;
  }

  private get day(): number {
    return this.cluster.clocks.day;
  }

  async begin(): Promise<void> {
    const { cluster } = this;
    await cluster.call('volume.create', { name: 'archive', sizeMiB: 16 });
    await this.runInVolume('echo first day >archive/note');
    await cluster.call('cron.add', {
      schedule: '0 2 * * *',
      task: {
        ...SMALL_ON_SERVERS,
        name: 'dump',
        secrets: { PASSWORD: 'set once' },
        command: `while [ -e /mnt/dump-hangs ]; do sleep 1; done
          [ "$PASSWORD" = "set once" ] && [ ! -e /mnt/dump-fails ]`,
      },
    });
  }

  /** Resolves when the day's work is done, so that no step of the clocks falls into a deadline. */
  async runDay(): Promise<void> {
    const { day, dueDays } = this;
    dueDays.set(this.pay(), day);
    if (day % 20 === 1) dueDays.set(this.sweep(), day).set(this.passArtifact(), day);
    if (day % 10 === 2) dueDays.set(this.hostStudent(), day);
    if (day % 90 === 89) dueDays.set(this.rentHost(), day);
    const due = [...dueDays].filter(([, dueDay]) => dueDay <= day);
    await Promise.all([
      this.deploy(),
      this.waitForDump(),
      day % 30 === 3 && this.runSlurmJob(),
      ...due.map(([activity]) => this.resume(activity)),
    ]);
  }

  /** Ends what is under way, and checks what must have lasted since the first day. */
  async finish(): Promise<void> {
    const { cluster } = this;
    while (this.dueDays.size > 0) for (const one of this.dueDays.keys()) await this.resume(one);
    const days = Array.from({ length: this.day }, (_, at) => `${at + 1}`);
    const payments = readFileSync(cluster.getPath('payments'), 'utf8').trim().split('\n');
    expect(payments, 'each keyed job has run once').toEqual(days);
    expect(await this.runInVolume('cat archive/note')).toBe('first day\n');
    for (const { day, line } of this.slurmJobs.filter(({ day }) => this.day - day < HISTORY_DAYS))
      expect(await this.accountDay(day), `sacct for day ${day}`).toBe(line);
    await cluster.head.runOk('mesozoo service rollback shop');
    for (const host of cluster.servers)
      expect(await host.runOk(`cat </dev/tcp/127.0.0.1/${SHOP_PORT}`)).toBe(`${this.day - 1}`);
  }

  private async resume(activity: Activity): Promise<void> {
    const next = await activity.next().catch((error) => this.timeline.fail(error));
    if (next === undefined || next.done) this.dueDays.delete(activity);
    else this.dueDays.set(activity, this.day + next.value);
  }

  /** A keyed job, whose request is repeated later. Its output would show on a disk that keeps it. */
  private async *pay(): Activity {
    const { day } = this;
    const request = {
      name: this.createName('pay'),
      command: `echo ${day} >>/mnt/payments; echo paid; head -c 100000 /dev/zero >&2`,
    };
    const { taskId } = await this.submit(request);
    await this.expectSuccess(taskId);
    yield KEPT_DAYS;
    expect((await this.submit(request)).state, `the key of day ${day}`).toBe('TASK_FINISHED');
    expect(await this.readOutput(taskId), `the output of day ${day}`).toBe('paid\n');
  }

  /** An array whose last element ends weeks after the others. */
  private async *sweep(): Activity {
    const { cluster } = this;
    const name = this.createName('sweep');
    const { taskId, number } = await this.submit({
      name,
      array: { indices: '1-4', atOnce: 1 },
      command: `echo result $MESOZOO_INDEX
        case $MESOZOO_INDEX in 2) exit 3 ;; 4) until [ -e /mnt/${name} ]; do sleep 1; done ;; esac`,
    });
    const listElements = async () =>
      (await cluster.call('task.list', { array: taskId, order: 'oldest' })).tasks;
    const isLastRunning = async () => (await listElements())[3]?.state === 'TASK_RUNNING';
    await waitFor(
      'its last element runs',
      async () => ((await isLastRunning()) ? [] : [name]),
      POLLING,
    );
    yield this.random.integer(9, 45);
    cluster.setFlag(name, true);
    await this.waitForEnd(taskId);
    yield KEPT_DAYS;
    const states = await cluster.head.runOk(`sacct -j ${number} -XnP -o state,exitcode`);
    expect(states, name).toBe('COMPLETED|0:0\nFAILED|3:0\nCOMPLETED|0:0\nCOMPLETED|0:0');
    for (const [at, element] of (await listElements()).entries())
      expect(await this.readOutput(element.taskId), name).toBe(`result ${at + 1}\n`);
  }

  /** A task that is held for weeks, and then needs the artifact of another. */
  private async *passArtifact(): Activity {
    const name = this.createName('prepare');
    const producer = await this.submit({
      name,
      command: `echo ${name} | tee data.txt`,
      artifacts: ['data.txt'],
    });
    const { taskId } = await this.submit({
      name: this.createName('train'),
      command: 'cat data.txt',
      dependsOn: [producer.taskId],
      held: true,
    });
    await this.expectSuccess(producer.taskId);
    yield this.random.integer(9, 60);
    await this.cluster.call('task.release', { taskId });
    await this.expectSuccess(taskId);
    yield KEPT_DAYS;
    for (const id of [taskId, producer.taskId]) expect(await this.readOutput(id)).toBe(`${name}\n`);
  }

  /** A user who comes, runs a task, and is removed. */
  private async *hostStudent(): Activity {
    const { cluster } = this;
    const name = this.createName('student');
    await cluster.call('user.add', { name, account: 'bob' });
    const { password } = await cluster.call('user.password', { name });
    yield 3;
    const submit = `mesozoo --nats nats://${name}:${password}@127.0.0.1:4222 submit --no-cwd`;
    expect(await cluster.head.runOk(`${submit} -- id -un`, 'bob')).toBe('bob');
    yield this.random.integer(5, 40);
    await cluster.call('user.remove', { name });
  }

  /** A host that joins, and leaves in good order. */
  private async *rentHost(): Activity {
    const host = await this.cluster.joinAgent(`rented${this.day}`);
    yield this.random.integer(10, 40);
    await this.cluster.head.runOk(`mesozoo leave ${host.name}`);
    await host.destroy();
  }

  private async runSlurmJob(): Promise<void> {
    const name = this.createName('report');
    await this.random.pick(this.cluster.servers).runOk(`sbatch -W -J ${name} --wrap true`, 'ada');
    const line = await this.accountDay(this.day);
    expect(line).toContain(`|${name}|COMPLETED|`);
    this.slurmJobs.push({ day: this.day, line });
  }

  private accountDay(day: number): Promise<string> {
    const [start, end] = [day, day + 1].map((one) => this.cluster.clocks.formatDate(one));
    const fields = 'jobid,jobname,state,submit,end,nodelist,workdir,alloctres';
    return this.cluster.head.runOk(
      `TZ=UTC sacct -u ada -XnP -S ${start} -E ${end} -o ${fields}`,
      'ada',
    );
  }

  private async deploy(): Promise<void> {
    const { cluster } = this;
    await cluster.call('service.apply', {
      ...SMALL_ON_SERVERS,
      name: 'shop',
      argv: ['perl', '-e', SHOP],
      env: { VERSION: `${this.day}` },
      secrets: { TOKEN: this.createName('token') },
      resources: { ...SMALL_ON_SERVERS.resources, ports: 1 },
      listen: SHOP_PORT,
      readinessCheck: { tcp: {} },
      update: { minReadySeconds: 0 },
      shutdown: { delaySeconds: 0 },
    });
    const listObstacles = async () => {
      const { deployment } = await cluster.call('service.status', { name: 'shop' });
      return deployment.state === 'succeeded' ? [] : [JSON.stringify(deployment)];
    };
    await waitFor('the shop is deployed', listObstacles, POLLING);
  }

  private waitForDump(): Promise<void> {
    const tomorrowMs = Date.parse(this.cluster.clocks.formatDate(this.day + 1));
    const listObstacles = async () => {
      const { nextAtMs, lastRun } = await this.cluster.call('cron.get', { name: 'dump' });
      const isOver = this.isDumpHung || (lastRun !== undefined && isFinal(lastRun.state));
      const isDueTomorrow = nextAtMs === tomorrowMs + 2 * 3_600_000;
      return isOver && isDueTomorrow ? [] : [JSON.stringify({ nextAtMs, lastRun })];
    };
    return waitFor('the nightly dump has run', listObstacles, POLLING);
  }

  private async runInVolume(command: string): Promise<string | undefined> {
    const name = this.createName('archive');
    const { taskId } = await this.submit({ name, command, volumes: [{ name: 'archive' }] });
    await this.expectSuccess(taskId);
    return this.readOutput(taskId);
  }

  /** Names differ, or else no cache would fill. */
  private createName(prefix: string): string {
    return `${prefix}-${this.day}-${this.random.below(36 ** 5).toString(36)}`;
  }

  private submit(request: Submission) {
    const idempotencyKey = request.name;
    return this.cluster.call('task.submit', { ...SMALL_ON_SERVERS, ...request, idempotencyKey });
  }

  private waitForEnd(taskId: string): Promise<void> {
    return waitFor(`${taskId} has ended`, async () => {
      const reply = await this.cluster.call('task.wait', { taskIds: [taskId], timeoutSeconds: 10 });
      return reply.ended ? [] : [JSON.stringify(reply.tasks)];
    });
  }

  private async expectSuccess(taskId: string): Promise<void> {
    await this.waitForEnd(taskId);
    const { name, state, message } = await this.cluster.call('task.get', { taskId });
    expect(state, `${name}: ${message}`).toBe('TASK_FINISHED');
  }

  private async readOutput(taskId: string): Promise<string | undefined> {
    return (await this.cluster.call('task.output', { taskId })).data?.toString();
  }
}
