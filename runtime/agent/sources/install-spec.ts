/**
 * Derives the launch of an install from that of a task. The install gets only what its key covers,
 * besides limits, so tasks that differ in anything else can share its result.
 */
import type { ContainerSpec } from '#actors/ports/containers.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { listVariableNames } from './install-inputs.ts';

/** The settings of package managers, of version managers, of compilers, and of the way to a registry. */
const PASSED_VARIABLE = new RegExp(
  [
    '^(npm_config|pnpm|yarn|corepack|uv|pip|poetry|asdf|mise|pyenv|volta)_',
    '^(https?|all|no)_proxy$',
    '^(NODE_(ENV|EXTRA_CA_CERTS|USE_SYSTEM_CA)|SSL_CERT_(FILE|DIR)|(REQUESTS|CURL)_CA_BUNDLE)$',
    '^(CC|CXX|(C|CPP|CXX|LD)FLAGS|CMAKE_ARGS|CUDA_HOME|LD_LIBRARY_PATH)$',
  ].join('|'),
  'i',
);
/** `npm run`, `uv run` and the shell's profile set these, for the submitter's own machine. */
const SUBMITTERS_VARIABLE =
  /^(npm_config_(cache|(global_|local_)?prefix|(global|user)config|init_module|node_gyp|noproxy|npm_version|user_agent)|PNPM_(HOME|PACKAGE_NAME|SCRIPT_SRC_DIR)|UV_RUN_RECURSION_DEPTH|PYENV_DIR)$/;
/** These name or address the task's own container, or choose what it runs. */
const OWN_PARAMETERS = [
  ...['entrypoint', 'workdir', 'hostname', 'label', 'ip', 'net-alias', 'network-alias'],
  ...['tty', 'interactive', 'init', 'gpus', 'device', 'user'],
];
const PIP_INSTALL = /^\s*(python3? -m )?pip3? install /;
const UV_PIP = /^\s*uv pip (install|sync) /;

export type InstallSpec = Omit<LaunchSpec, 'sandbox'>;

/** `variableNames` are those that the inputs refer to. `sandboxes` is the directory of all sandboxes. */
export function buildInstallSpec(
  task: LaunchSpec,
  command: string,
  variableNames: readonly string[],
  sandboxes: string,
): InstallSpec {
  const { user, cgroupLimits, limits, devices, container } = task;
  const isImage = container?.kind === 'image';
  const named = new Set([...variableNames, ...listVariableNames(command)]);
  const passed = Object.entries(task.env)
    .filter(([name]) => named.has(name) || isPassed(name))
    .sort(([a], [b]) => (a < b ? -1 : 1));
  // A task that another has submitted may have inherited the directories of that one's copy.
  const PATH = task.env.PATH?.split(':')
    .filter((directory) => !directory.startsWith(`${sandboxes}/`))
    .join(':');
  const script = ['-c', `exec 2>&1\n${withEnvironment(command)}`];
  return {
    argv: isImage ? script : ['/bin/sh', ...script],
    env: {
      ...(!isImage && { LANG: 'C.UTF-8' }),
      ...Object.fromEntries(passed),
      ...(PATH !== undefined && { PATH }),
    },
    ...(user !== undefined && { user }),
    ...(container && { container: toInstallContainer(container) }),
    source: { directory: '.', hasInstall: true },
    ...(cgroupLimits && { cgroupLimits }),
    ...(limits && { limits }),
    ...(devices && { devices: { closed: [...devices.closed, ...devices.given], given: [] } }),
  };
}

function isPassed(name: string): boolean {
  return PASSED_VARIABLE.test(name) && !SUBMITTERS_VARIABLE.test(name);
}

/** By itself, pip would install into the host or into a container that is then removed. */
function withEnvironment(command: string): string {
  if (PIP_INSTALL.test(command))
    return `python3 -m venv --system-site-packages .venv || exit\n${command}`;
  return UV_PIP.test(command) ? `uv venv --quiet || exit\n${command}` : command;
}

/** Keeps the isolation, and of the mounts those that can only supply programs or settings. */
function toInstallContainer(container: ContainerSpec): ContainerSpec {
  const mounts = container.mounts.filter(
    ({ source, readOnly, isAgentManaged }) => readOnly && source.startsWith('/') && !isAgentManaged,
  );
  const common = { mounts, network: container.network, prelude: [] };
  if (container.kind === 'sandbox') return { ...common, kind: 'sandbox' };
  return {
    ...common,
    kind: 'image',
    image: container.image,
    // The private networks of an application have an address only for the instance itself.
    ...(container.attachment && { network: 'bridge' }),
    alwaysPull: false,
    entrypoint: '/bin/sh',
    startsInSandbox: true,
    published: [],
    engineVolumes: [],
    prefersImageUser: false,
    privileged: container.privileged,
    parameters: container.parameters.filter(({ key }) => !OWN_PARAMETERS.includes(key)),
  };
}
