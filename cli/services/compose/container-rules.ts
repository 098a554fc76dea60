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

const nativePlatforms: Readonly<Record<string, RegExp>> = {
  x64: /^(linux\/)?(amd64|x86[_-]64)(\/v1)?$/i,
  arm64: /^(linux\/)?(arm64|aarch64)(\/v8)?$/i,
};

export const containerRules = {
  image: defineRule(z.string(), (image) => ({ image })),
  // Its keys are for `docker compose build`.
  build: defineRule(z.unknown(), (_, context) => requireLocalImage(context)),
  pull_policy: defineRule(z.string(), translatePullPolicy),
  // It belongs to the policy `refresh`.
  pull_refresh_after: defineRule(z.unknown(), () => []),
  platform: defineRule(z.string(), translatePlatform),
  entrypoint: defineRule(texts, ([entrypoint = '', ...words]) => ({
    container: { entrypoint },
    ...toArguments(words),
  })),
  command: defineRule(texts, toArguments),
  environment: defineRule(z.record(z.string(), z.string().nullable()), translateEnvironment),
  // Compose has left out the services of other profiles.
  profiles: defineRule(texts, () => []),
  // Compose has added its content to `labels`.
  label_file: defineRule(z.unknown(), () => []),
  annotations: defineRule(z.unknown(), (_, { name, service, note, refuse }) => {
    if (service.runtime) return refuse('not supported with runtime, which may read it: remove it');
    note('annotations are ignored', name);
    return [];
  }),
  // The others are for Windows, and an engine on Linux refuses them.
  isolation: defineRule(allowValues('default'), () => []),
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
  device_cgroup_rules: passAs('device-cgroup-rule'),
  dns: passAs('dns'),
  dns_opt: passAs('dns-option'),
  dns_search: passAs('dns-search'),
  domainname: passAs('domainname'),
  group_add: passAs('group-add'),
  hostname: passAs('hostname'),
  init: passAs('init'),
  // No other container can ask to share the namespace.
  ipc: defineRule(z.string(), (mode) =>
    toParameters('ipc', mode === 'shareable' ? 'private' : mode),
  ),
  labels: passAs('label'),
  memswap_limit: passAs('memory-swap'),
  pid: passAs('pid'),
  read_only: passAs('read-only'),
  runtime: passAs('runtime'),
  security_opt: defineRule(z.array(securityOption), (all) => toParameters('security-opt', ...all)),
  shm_size: passAs('shm-size'),
  stdin_open: passAs('interactive'),
  storage_opt: passAs('storage-opt'),
  sysctls: passAs('sysctl'),
  tmpfs: passAs('tmpfs'),
  tty: passAs('tty'),
  // Unset variables leave parts of `$UID:$GID` empty. To Docker, those mean root and the user's group.
  user: defineRule(z.string(), (user) =>
    toParameters('user', user.replace(/^:/, '0:').replace(/:$/, '')),
  ),
  userns_mode: passAs('userns'),
  uts: passAs('uts'),
  working_dir: passAs('workdir'),
};

/** Returns the images that the engine of this machine must have. */
export function listLocalImages(project: Project): string[] {
  const images = Object.entries(project.services)
    .filter(([, { build, pull_policy }]) => build || pull_policy === 'never')
    .map(([name]) => getImageName(project, name));
  return [...new Set(images)];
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

function translatePullPolicy(policy: string, context: RuleContext): Fragment {
  const { name, service, note, refuse } = context;
  if (/^(always|refresh|daily|weekly|every_\w+)$/.test(policy)) {
    if (policy !== 'always') note('the image is pulled at every apply', name);
    return { container: { pull: 'always' } };
  }
  if (policy === 'never') return service.build ? {} : requireLocalImage(context);
  if (policy === 'build') note('apply builds nothing, so run "docker compose build" first', name);
  else if (policy !== 'missing' && policy !== 'if_not_present') refuse('not supported: remove it');
  return {};
}

/** An engine pulls the image of its own architecture, and only that of this machine is known. */
function translatePlatform(platform: string, context: RuleContext): Fragment {
  const { local, name, note, refuse } = context;
  if (platform === 'linux') return {};
  if (!nativePlatforms[local.architecture]?.test(platform))
    return refuse('not the platform of this machine: remove it, or apply the file on such a host');
  note('platform ties the application to this host', name);
  return requireThisHost(context);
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

/**
 * Any value may be a password, so variables go into `sealedEnv`, whose values are never shown. An
 * agent drops the names in NOT_INHERITABLE from `sealedEnv`, because they normally describe the
 * submitter's process. Those few go into `env`.
 */
function translateEnvironment(
  variables: Record<string, string | null>,
  { note }: RuleContext,
): Fragment[] {
  for (const [variable, value] of Object.entries(variables))
    if (value === null) note('not set, so only an image can define them', variable);
  return Object.entries(variables).map(([variable, value]) =>
    value === null
      ? {}
      : { [NOT_INHERITABLE.test(variable) ? 'env' : 'sealedEnv']: { [variable]: value } },
  );
}
