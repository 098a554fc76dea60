/** The keys of a Compose service that say when it starts and stops, and what it may use. */
import { constants } from 'node:os';
import { z } from 'zod';
import { MIB } from '#protocol/core/units.ts';
import { UNLIMITED } from '#protocol/tasks/spec/task-limits.ts';
import { placement, translatePlacement } from './placement.ts';
import {
  allowKeys,
  allowValues,
  amount,
  defineRule,
  duration,
  type Fragment,
  type RuleContext,
  texts,
  toServiceName,
} from './rule.ts';

/** Small enough for twenty instances on one cpu. These amounts limit nothing. */
const DEFAULT_RESOURCES = { cpus: 0.05, mem: 32 };
/** Docker's default. */
const STOP_GRACE_SECONDS = 10;
/** The kernel's default. */
const CPU_PERIOD_US = 100_000;

const conditions = {
  service_started: 'started',
  service_healthy: 'ready',
  service_completed_successfully: 'completed',
} as const;
const restartPolicies = {
  no: 'never',
  none: 'never',
  always: 'always',
  any: 'always',
  'unless-stopped': 'always',
  'on-failure': 'on-failure',
} as const;

const dependency = allowKeys({
  condition: allowValues('service_started', 'service_healthy', 'service_completed_successfully'),
  required: z.boolean(),
  restart: z.boolean(),
});
const healthcheck = allowKeys({
  test: texts,
  disable: z.boolean(),
  interval: duration,
  timeout: duration,
  retries: z.int(),
  start_period: duration,
  start_interval: duration,
});

/** To Docker, 0 and -1 mean no limit. */
const positive = amount.transform((value) => (value > 0 ? value : undefined));
const mebibytes = positive.transform((bytes) => bytes && Math.ceil(bytes / MIB));
const gpus = allowKeys({
  capabilities: z.array(allowValues('gpu', 'compute', 'utility')),
  driver: allowValues('nvidia'),
  count: z.int(),
}).refine(({ count = 0 }) => count > 0, { path: ['count'], message: 'give the number of GPUs' });
const deploy = allowKeys({
  replicas: z.int(),
  placement,
  restart_policy: allowKeys({
    condition: allowValues('none', 'on-failure', 'any'),
    max_attempts: positive,
  }),
  resources: allowKeys({
    limits: allowKeys({ cpus: positive, memory: mebibytes, pids: positive }),
    reservations: allowKeys({ cpus: positive, memory: mebibytes, devices: z.array(gpus).max(1) }),
  }),
});

export const lifecycleRules = {
  depends_on: defineRule(z.record(z.string(), dependency), (all, context) =>
    Object.entries(all).map(([name, one]) => translateDependency(name, one, context)),
  ),
  healthcheck: defineRule(healthcheck, translateHealthcheck),
  restart: defineRule(
    z
      .string()
      .regex(
        /^(no|always|unless-stopped|on-failure(:\d+)?)$/,
        'expected no, always, unless-stopped or on-failure[:N]',
      ),
    translateRestart,
  ),
  stop_grace_period: defineRule(duration, (killGraceSeconds) => ({ killGraceSeconds })),
  stop_signal: defineRule(z.string(), translateSignal),
  scale: defineRule(z.int(), (count) => ({ count })),
  cpus: defineRule(positive, (cpus) => ({ limits: { cpus } })),
  cpu_quota: defineRule(positive, (quotaUs, { service }) => ({
    limits: { cpus: quotaUs && quotaUs / Number(service.cpu_period ?? CPU_PERIOD_US) },
  })),
  cpu_period: defineRule(positive, () => []),
  gpus: defineRule(z.array(gpus).max(1), (all) =>
    all.map(({ count }) => ({ resources: { gpus: count! } })),
  ),
  // Its weights are ignored, and its limits refused.
  blkio_config: defineRule(allowKeys({}), () => []),
  mem_limit: defineRule(mebibytes, (mem) => ({ limits: { mem } })),
  mem_reservation: defineRule(mebibytes, (mem) => (mem ? { resources: { mem } } : [])),
  pids_limit: defineRule(positive, (processes) => ({ limits: { processes } })),
  oom_kill_disable: defineRule(z.boolean(), (isDisabled, { service, refuse }) => {
    // It concerns only the container's own limit.
    const limit = service.mem_limit ?? service.deploy?.resources?.limits?.memory;
    return isDisabled && Number(limit) > 0
      ? refuse('not supported: a container is killed at its memory limit, so remove one of them')
      : [];
  }),
  deploy: defineRule(deploy, (written, context) => [
    translateDeploy(written),
    ...translatePlacement(written.placement ?? {}, context),
  ]),
};

/** Returns the values of the fields that no key has set in `written`. */
export function buildDefaults({ limits }: Fragment): Fragment {
  const cap = (name: 'cpus' | 'mem') =>
    Math.min(DEFAULT_RESOURCES[name], Number(limits?.[name] ?? UNLIMITED));
  return {
    count: 1,
    restart: 'never',
    killGraceSeconds: STOP_GRACE_SECONDS,
    resources: { cpus: cap('cpus'), mem: cap('mem') },
    limits: { mem: UNLIMITED, processes: UNLIMITED },
  };
}

function translateDependency(
  name: string,
  { condition = 'service_started', required = true, restart }: z.output<typeof dependency>,
  { project, name: dependent, service, note, refuse }: RuleContext,
): Fragment {
  // An optional dependency whose profile is off.
  if (!Object.hasOwn(project.services, name)) return {};
  // Compose would start the service even if this optional dependency fails. Here that failure would
  // hold the service back.
  if (!required && condition !== 'service_started')
    refuse('not supported while that service is enabled: remove it', name, 'required');
  // Compose sets it by itself for these keys. A link needs no restart here, where addresses last.
  const implied = [service.links, service.volumes_from, service.network_mode].flat();
  if (restart && !implied.some((one) => String(one).split(':').includes(name)))
    note('not restarted with a dependency, which keeps its address', dependent);
  return {
    dependsOn: [{ service: toServiceName(project, name), condition: conditions[condition] }],
  };
}

/** To Docker, a 0 means the image's value. */
function translateHealthcheck(check: z.output<typeof healthcheck>): Fragment {
  const [kind, ...words] = check.test ?? [];
  if (check.disable || kind === 'NONE') return { imageHealthCheck: false };
  return {
    imageHealthCheck: {
      ...(kind === 'CMD' ? { argv: words } : { command: words[0] }),
      intervalSeconds: check.interval || undefined,
      startIntervalSeconds: check.start_interval || undefined,
      startPeriodSeconds: check.start_period || undefined,
      timeoutSeconds: check.timeout || undefined,
      consecutiveFailures: check.retries || undefined,
    },
  };
}

function translateRestart(text: string): Fragment {
  const [policy, attempts] = text.split(':');
  return {
    restart: restartPolicies[policy as keyof typeof restartPolicies],
    maxRestarts: Number(attempts) || undefined,
  };
}

/** Docker accepts `SIGINT`, `int` and `2`. */
function translateSignal(text: string): Fragment {
  const numbered = Object.entries(constants.signals).find(([, number]) => `${number}` === text);
  const name = numbered?.[0] ?? text.toUpperCase().replace(/^(SIG)?/, 'SIG');
  return name === 'SIGKILL'
    ? { killGraceSeconds: 0 }
    : { killSignal: name as Fragment['killSignal'] };
}

function translateDeploy({
  replicas,
  restart_policy,
  resources,
}: z.output<typeof deploy>): Fragment {
  const { limits = {}, reservations = {} } = resources ?? {};
  const { cpus, memory, devices: [device] = [] } = reservations;
  return {
    count: replicas,
    restart: restart_policy?.condition && restartPolicies[restart_policy.condition],
    maxRestarts: restart_policy?.max_attempts,
    limits: { cpus: limits.cpus, mem: limits.memory, processes: limits.pids },
    resources: {
      ...(cpus && { cpus }),
      ...(memory && { mem: memory }),
      ...(device && { gpus: device.count! }),
    },
  };
}
