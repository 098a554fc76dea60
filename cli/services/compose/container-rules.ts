/** The keys of a Compose service that say what its container runs. */
import { z } from 'zod';
import type { ParameterKey } from '#protocol/tasks/spec/docker-parameters.ts';
import { NOT_INHERITABLE } from '#protocol/tasks/spec/task-info.ts';
import {
  allowKeys,
  allowValues,
  defineRule,
  type Fragment,
  type Project,
  type RuleContext,
  requireThisHost,
  texts,
  toParameters,
} from './rule.ts';

const scalar = z.union([z.string(), z.number(), z.boolean()]);
const pairs = z
  .record(z.string(), scalar)
  .transform((map) => Object.entries(map).map((pair) => pair.join('=')));
/** Compose leaves out a 0. */
const ulimit = z
  .int()
  .or(
    allowKeys({ soft: z.int(), hard: z.int() }).transform(
      ({ soft = 0, hard = 0 }) => `${soft}:${hard}`,
    ),
  );
const device = z
  .string()
  .or(
    allowKeys({ source: z.string(), target: z.string(), permissions: z.string() }).transform(
      ({ source, target = source, permissions = 'rwm' }) => `${source}:${target}:${permissions}`,
    ),
  );
/** Compose handles these values itself, and the engine would reject them. */
const securityOption = z
  .string()
  .refine(
    (option) => !/^(systempaths|seccomp[=:](?!(unconfined|builtin)$))/.test(option),
    'not supported: remove it',
  );

export const containerRules = {
  image: defineRule(z.string(), (image) => ({ image })),
  // Its keys are for `docker compose build`.
  build: defineRule(z.unknown(), (_, context) => requireLocalImage(context)),
  pull_policy: defineRule(
    allowValues('missing', 'if_not_present', 'always', 'never'),
    (policy, context) => {
      if (policy === 'always') return { container: { pull: policy } };
      return policy === 'never' && !context.service.build ? requireLocalImage(context) : {};
    },
  ),
  entrypoint: defineRule(texts, ([entrypoint = '', ...words]) => ({
    container: { entrypoint },
    ...toArguments(words),
  })),
  command: defineRule(texts, toArguments),
  environment: defineRule(z.record(z.string(), z.string().nullable()), translateEnvironment),
  // Compose has left out the services of other profiles.
  profiles: defineRule(texts, () => []),
  privileged: defineRule(z.boolean(), (privileged) => ({ container: { privileged } })),
  logging: defineRule(
    allowKeys({ driver: z.string(), options: pairs }),
    ({ driver = 'json-file', options = [] }) => [
      toParameters('log-driver', driver),
      toParameters('log-opt', ...options),
    ],
  ),
  ulimits: defineRule(z.record(z.string(), ulimit), (all) =>
    toParameters('ulimit', ...pairs.parse(all)),
  ),
  extra_hosts: defineRule(texts, (all) =>
    toParameters('add-host', ...all.map((one) => one.replace('=', ':'))),
  ),
  devices: defineRule(z.array(device), (all, context) => [
    toParameters('device', ...all),
    requireThisHost(context),
  ]),
  cap_add: passAs('cap-add'),
  cap_drop: passAs('cap-drop'),
  cgroup: passAs('cgroupns'),
  cpuset: passAs('cpuset-cpus'),
  dns: passAs('dns'),
  dns_opt: passAs('dns-option'),
  dns_search: passAs('dns-search'),
  group_add: passAs('group-add'),
  hostname: passAs('hostname'),
  init: passAs('init'),
  ipc: passAs('ipc'),
  labels: passAs('label'),
  memswap_limit: passAs('memory-swap'),
  pid: passAs('pid'),
  read_only: passAs('read-only'),
  runtime: passAs('runtime'),
  security_opt: defineRule(z.array(securityOption), (all) => toParameters('security-opt', ...all)),
  shm_size: passAs('shm-size'),
  storage_opt: passAs('storage-opt'),
  sysctls: passAs('sysctl'),
  tmpfs: passAs('tmpfs'),
  user: passAs('user'),
  working_dir: passAs('workdir'),
};

/** Returns the images that the engine of this machine must have. */
export function listLocalImages(project: Project): string[] {
  return Object.entries(project.services)
    .filter(([, { build, pull_policy }]) => build || pull_policy === 'never')
    .map(([name]) => getImageName(project, name));
}

function getImageName(project: Project, service: string): string {
  return project.services[service]!.image ?? `${project.name}-${service}`;
}

/** Another host would pull whatever a registry has under the image's name. */
function requireLocalImage(context: RuleContext): Fragment {
  const { project, local, name, service, refuse } = context;
  const image = getImageName(project, name);
  if (local.images.has(image)) return { image, ...requireThisHost(context) };
  const command = service.build ? `${local.composeCommand} build ${name}` : `docker pull ${image}`;
  return refuse(`the image ${image} does not exist yet. Run: ${command}`);
}

/** For a key that is an option of `docker run`, with one value, a list or a map. */
function passAs(key: ParameterKey) {
  return defineRule(z.union([scalar, z.array(scalar), pairs]), (value) =>
    toParameters(key, ...[value].flat()),
  );
}

function toArguments(argv: string[]): Fragment {
  return argv.length === 0 ? {} : { argv };
}

/** Any value may be a password, so all are sealed, except the few that an agent would then drop. */
function translateEnvironment(
  variables: Record<string, string | null>,
  { name, note }: RuleContext,
): Fragment[] {
  const unset = Object.keys(variables).filter((variable) => variables[variable] === null);
  if (unset.length > 0)
    note(`not set, so ${name} gets only what its image defines: ${unset.join(', ')}`);
  return Object.entries(variables).map(([variable, value]) =>
    value === null
      ? {}
      : { [NOT_INHERITABLE.test(variable) ? 'env' : 'sealedEnv']: { [variable]: value } },
  );
}
