/** The user of one service, who changes it at random without waiting for its deployments. */
import { PER_AGENT, type ServiceInput } from '#protocol/services/service-spec.ts';
import type { SeededRandom } from '../../core/random.ts';
import {
  CONFIG_FILE,
  type ServiceRecord,
  serviceEnvironment,
} from '../../records/service-records.ts';
import { taskEnvironment } from '../../records/task-records.ts';
import type { Command } from './command-client.ts';

const RESOURCES = { cpus: 0.125, mem: 32, ports: 1 };
/** Preemption does not respect a service's minimum, so the guarantee covers all instances. */
const ROLE = { role: 'services', guarantee: 'cpus=2.5,mem=1G', force: true };
const COUNTS = [0, 1, 2, 2, 3, 3, 4, PER_AGENT, PER_AGENT] as const;
/** The sleep outlasts any run, so that an orphaned instance does not exit by itself. */
const scripts = {
  good: 'sleep 0.1; listen; sleep 86400',
  goodButSlow: "trap '' TERM; sleep 0.8; listen; sleep 86400",
  crashing: 'exit 1',
  crashingWhenReady: 'listen; sleep 0.2; exit 1',
  neverReady: 'sleep 86400',
};

export class ServiceUser {
  readonly queue: Command[] = [{ endpoint: 'role.set', request: ROLE }];
  readonly record: ServiceRecord;
  private readonly random: SeededRandom;
  private readonly port: number;
  private readonly image: string | undefined;
  private serial = 0;

  constructor(name: string, port: number, random: SeededRandom) {
    this.random = random;
    this.port = port;
    this.image = random.fork('image').chance(0.3) ? name : undefined;
    const { maxSurge } = random.pick([{ maxSurge: 0 }, { maxSurge: 1 }, {}, { maxSurge: 2 }]);
    this.record = {
      name,
      user: random.fork('account').chance(0.25) ? name : undefined,
      maxSurge,
      maxUnavailable: maxSurge === 0 ? 1 : random.pick([0, 0, 1]),
      canary: random.pick([1, 2]),
      autoRollback: random.chance(0.75),
      state: 'removed',
      count: 0,
      config: {},
    };
    this.setConfig('env');
    this.setConfig('file');
    this.apply('good');
  }

  changeAtRandom(): void {
    const { random, record } = this;
    const action = random.weighted({
      apply: 8,
      scale: 4,
      rollback: 2,
      restart: 1,
      env: 1.5,
      file: 1.5,
      stop: 0.5,
      remove: 0.5,
    })!;
    if (action === 'env' || action === 'file') this.setConfig(action);
    else if (action === 'apply' || record.state === 'removed')
      this.apply(
        random.weighted({
          good: 3,
          goodButSlow: 2,
          crashing: 1,
          crashingWhenReady: 1,
          neverReady: 1,
        })!,
      );
    else if (action === 'scale') {
      const count = random.pick(COUNTS);
      this.send(action, { count }, { state: 'active', count });
    } else if (action === 'stop') this.send(action, {}, { state: 'stopped' });
    else if (action === 'remove') this.remove();
    else
      this.send(action, { idempotencyKey: `${++this.serial}` }, { state: 'active' }, [
        'NO_VERSION',
      ]);
  }

  promote(): void {
    this.send('promote', {}, {}, ['BAD_REQUEST']);
  }

  /** A retry may find the service removed already. */
  remove(): void {
    this.record.state = 'removed';
    this.send('remove', {}, {}, ['NO_SERVICE']);
  }

  /** With `isFinal`, the deployment must succeed. */
  apply(kind: keyof typeof scripts, isFinal = false): void {
    const { random, record } = this;
    const { name, maxSurge, maxUnavailable, canary, autoRollback } = record;
    const release = `${kind}-${++this.serial}`;
    const keepsCount = record.state !== 'removed' && random.chance(0.8);
    const count = keepsCount ? undefined : random.pick(COUNTS);
    const spec: ServiceInput = {
      name,
      count,
      user: record.user,
      image: this.image,
      command: scripts[kind],
      env: {
        [serviceEnvironment.release]: release,
        [taskEnvironment.key]: name,
        [taskEnvironment.cpus]: String(RESOURCES.cpus),
        [taskEnvironment.mem]: String(RESOURCES.mem),
      },
      queue: ROLE.role,
      resources: RESOURCES,
      killGraceSeconds: 1,
      listen: this.port,
      config: [
        { key: `${name}/env`, env: serviceEnvironment.value },
        { key: `${name}/file`, file: CONFIG_FILE, onChange: 'signal' },
      ],
      update: {
        maxSurge,
        maxUnavailable,
        autoRollback,
        canary: random.chance(0.4) ? canary : 0,
        minReadySeconds: random.pick([0, 0.4]),
        deadlineSeconds: isFinal ? 60 : random.pick([3, 8]),
      },
      // The timeout never expires, so it excuses no early signal and hides no stuck drain.
      shutdown: { delaySeconds: random.pick([0, 0.2]), timeoutSeconds: 3600 },
    };
    const effect = { count: count ?? record.count, ...(isFinal && { finalRelease: release }) };
    this.send('apply', spec, { ...effect, state: 'active' }, ['BAD_REQUEST']);
  }

  private setConfig(key: 'env' | 'file'): void {
    const value = `value-${++this.serial}`;
    this.queue.push({
      endpoint: 'config.set',
      request: { key: `${this.record.name}/${key}`, value, idempotencyKey: value },
      onAcknowledged: () => Object.assign(this.record.config, { [key]: value }),
    });
  }

  private send(
    verb: string,
    fields: object,
    effect: Partial<ServiceRecord>,
    refusals?: Command['refusals'],
  ): void {
    this.queue.push({
      endpoint: `service.${verb}`,
      request: { name: this.record.name, ...fields },
      refusals,
      onAcknowledged: () => Object.assign(this.record, effect),
    });
  }
}
