/** Translates a launch into the body of Docker's `POST /containers/create`. */

import { existsSync } from 'node:fs';
import { basename, isAbsolute, resolve } from 'node:path';
import type { EngineVolume, ImageSpec, Mount } from '#actors/ports/containers.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import type { LimitName } from '#protocol/agents/engines.ts';
import { MIB } from '#protocol/core/units.ts';
import { computeOomAdjustment } from '../../cgroups/oom-score.ts';
import { toCpuShares } from '../../cgroups/settings.ts';
import type { User } from '../../host/users.ts';
import { getStartDirectory, withInstalledPrograms } from '../../sandbox/source-paths.ts';
import type { DeviceRequest } from '../launch/gpus.ts';
import type { UserMode } from './image-user.ts';
import type { Image } from './images.ts';
import { parsePairs, RunParameters } from './parameters.ts';
import type { EngineProfile } from './profile.ts';

/** The same path as in Mesos. */
export const SANDBOX = '/mnt/mesos/sandbox';
const CPU_PERIOD_US = 100_000;

export interface ResolvedLaunch {
  readonly profile: EngineProfile;
  readonly image: Image;
  readonly account: User;
  readonly userMode: UserMode;
  readonly mounts: readonly Mount[];
  /** The host path of the sandbox's working directory. */
  readonly work: string;
  readonly labels: Readonly<Record<string, string>>;
  /** The request for the allocated GPUs. */
  readonly gpus: DeviceRequest | undefined;
  /** Replaces the engine's default. */
  readonly cgroupParent?: string | undefined;
}

/**
 * `container.declared` is set for a service's container, which runs as its image declares
 * (docs/design/services.md#an-image-runs-as-it-declares). A batch task's container gets our
 * defaults instead.
 */
export function createBody(spec: LaunchSpec, container: ImageSpec, resolved: ResolvedLaunch) {
  const { image, account, userMode, profile } = resolved;
  const parameters = new RunParameters(container.parameters);
  const isImageUser = userMode === 'image' || (container.prefersImageUser && account.uid === 0);
  const user = isImageUser ? undefined : toContainerUser(account, profile);
  const { entrypoint, privileged, declared } = container;
  const init = parameters.last('init');
  const hasInput = spec.input !== undefined;
  const ports = buildPortBindings(container);
  return {
    Image: container.image,
    ...(spec.argv.length > 0 && { Cmd: spec.argv }),
    ...(entrypoint !== undefined && { Entrypoint: [entrypoint] }),
    Env: buildEnvironment(
      { ...spec, env: { ...parameters.pairs('env'), ...spec.env } },
      container,
      resolved,
    ),
    User: parameters.last('user') ?? (user && `${user.uid}:${user.gid}`),
    WorkingDir:
      parameters.last('workdir') ?? spec.directory ?? chooseDirectory(spec, container, image),
    Hostname: parameters.last('hostname') ?? container.hostname,
    Labels: { ...parameters.pairs('label'), ...resolved.labels, 'mesozoo.attempt': spec.sandbox },
    // The agent runs a service's checks. The engine would repeat the image's, even if it is turned off.
    ...(declared && { Healthcheck: { Test: ['NONE'] } }),
    // These apply when the engine itself shuts down before the agent.
    StopSignal: spec.killSignal,
    StopTimeout: spec.graceMs && Math.ceil(spec.graceMs / 1000),
    Tty: hasInput ? typeof spec.input === 'object' : parameters.last('tty') === 'true',
    OpenStdin: hasInput || parameters.last('interactive') === 'true',
    StdinOnce: spec.input === 'stream',
    Domainname: parameters.last('domainname'),
    ExposedPorts: Object.fromEntries(Object.keys(ports).map((port) => [port, {}])),
    NetworkingConfig: parameters.networkingConfig(container.network),
    HostConfig: {
      ...parameters.hostConfig(),
      // As PID 1 a command would ignore SIGTERM, and orphaned processes would not be reaped.
      Init: init === undefined ? (declared?.hasInit ?? true) : init === 'true',
      CapDrop: parameters.all('cap-drop'),
      CgroupParent: resolved.cgroupParent,
      NetworkMode: container.network,
      PortBindings: ports,
      Privileged: privileged,
      GroupAdd: [...(user?.groups.map(String) ?? []), ...parameters.all('group-add')],
      // Otherwise a setuid program in the image would give the task root access to everything that
      // is mounted.
      SecurityOpt: [
        ...(privileged || userMode === 'image' ? [] : ['no-new-privileges']),
        ...parameters.all('security-opt'),
      ],
      ...buildMounts(resolved, container, parameters),
      ...buildDevices(spec, parameters, resolved),
      ...buildLimits(spec, parameters, profile),
    },
  };
}

/** A rootless engine maps its account to 0, and every other id to a subordinate one. */
function toContainerUser(account: User, { isRootless, rootUid }: EngineProfile): User {
  return isRootless && account.uid === rootUid ? { uid: 0, gid: 0, groups: [] } : account;
}

function chooseDirectory(
  spec: LaunchSpec,
  { startsInSandbox, declared }: ImageSpec,
  image: Image,
): string {
  if (startsInSandbox || spec.source) return getStartDirectory(spec, SANDBOX);
  return image.Config?.WorkingDir || (declared?.defaultsToRoot ? '/' : SANDBOX);
}

function buildEnvironment(
  spec: LaunchSpec,
  { declared }: ImageSpec,
  { image, account, userMode }: ResolvedLaunch,
): string[] {
  return Object.entries({
    ...(declared === undefined && { LANG: 'C.UTF-8', TMPDIR: '/tmp' }),
    // The image does not know the account, so it has no home directory for it.
    ...(userMode === 'account' && account.uid !== 0 && { HOME: SANDBOX }),
    ...withInstalledPrograms(
      { ...parsePairs(image.Config?.Env ?? []), ...spec.env },
      spec,
      SANDBOX,
    ),
    MESOZOO_SANDBOX: SANDBOX,
    MESOS_SANDBOX: SANDBOX,
    MESOS_DIRECTORY: SANDBOX,
  }).map((pair) => pair.join('='));
}

function buildPortBindings({ published, direct = [] }: ImageSpec) {
  // An unbound port exists only for checks. `direct` has the ports that Docker binds although they
  // are not among the task's resources.
  const bound = [...published.filter(({ isUnbound }) => !isUnbound), ...direct];
  const groups = Map.groupBy(bound, ({ port, protocol }) => `${port}/${protocol}`);
  return Object.fromEntries(
    Array.from(groups, ([port, bindings]) => [
      port,
      bindings.map(({ hostAddress, hostPort }) => ({
        HostIp: hostAddress,
        HostPort: String(hostPort),
      })),
    ]),
  );
}

/**
 * Uses `Binds` for sources that may not exist until the start (paths in the
 * sandbox), and `Mounts` for those that the engine must never create. Only `Binds` takes a label.
 */
function buildMounts(
  { mounts, work }: ResolvedLaunch,
  { engineVolumes }: ImageSpec,
  parameters: RunParameters,
) {
  const binds = mounts.filter(
    ({ source, bindOptions }) => !isAbsolute(source) || bindOptions?.length,
  );
  const toTarget = ({ target, readOnly }: Mount | EngineVolume) => ({
    Target: resolve(SANDBOX, target),
    ReadOnly: readOnly,
  });
  const directories = mounts
    .filter((mount) => !binds.includes(mount))
    .map((mount) => ({ Type: 'bind', Source: mount.source, ...toTarget(mount) }));
  const volumes = engineVolumes.map((volume) => ({
    Type: 'volume',
    Source: volume.name,
    ...toTarget(volume),
    VolumeOptions: {
      DriverConfig: {
        Name: volume.driver ?? parameters.last('volume-driver'),
        Options: volume.options,
      },
    },
  }));
  return {
    Binds: [{ source: '.', target: '.', readOnly: false }, ...binds].map((one: Mount) => {
      const options = [one.readOnly ? 'ro' : 'rw', ...(one.bindOptions ?? [])];
      return `${resolve(work, one.source)}:${toTarget(one).Target}:${options.join()}`;
    }),
    Mounts: [...directories, ...volumes],
  };
}

/**
 * A container sees only the devices assigned to it. Allocated GPUs take precedence over a `gpus`
 * parameter.
 */
function buildDevices(
  { devices }: LaunchSpec,
  parameters: RunParameters,
  { gpus }: ResolvedLaunch,
) {
  const assigned = devices?.given ?? [];
  const chosen = parameters.gpus();
  const request = gpus ?? (chosen && { ...chosen, Capabilities: [['gpu']] });
  const named = parameters.all('device').map((text) => text.split(':'));
  return {
    Devices: [...assigned.filter(existsSync).map((path) => [path]), ...named].map(
      ([path, ...more]) => ({
        PathOnHost: path,
        PathInContainer: more.find(isAbsolute) ?? toDevicePath(path!),
        CgroupPermissions: more.find((part) => !isAbsolute(part)) ?? 'rw',
      }),
    ),
    DeviceRequests: request ? [request] : [],
  };
}

/** Returns the path under /dev at which programs expect the device. */
export function toDevicePath(path: string): string {
  return path.startsWith('/dev/') ? path : `/dev/${basename(path)}`;
}

function buildLimits(
  { cgroupLimits, isRevocable, limits = {} }: LaunchSpec,
  parameters: RunParameters,
  { isRootless, unenforced }: EngineProfile,
) {
  // Without a controller, a rootless engine may refuse the container instead of ignoring the limit.
  const ifEnforced = (name: LimitName, amount: number | undefined) =>
    isRootless && unenforced.includes(name) ? undefined : amount;
  const named = parameters.ulimits();
  const cpusMax = ifEnforced('cpus', cgroupLimits?.cpusMax ?? Number(parameters.last('cpus') ?? 0));
  const { cpus, memMiBMax, processesMax } = cgroupLimits ?? {};
  const memBytes = ifEnforced('mem', memMiBMax && Math.ceil(memMiBMax * MIB));
  const ulimits = {
    nofile: limits.openFiles,
    fsize: limits.fileSizeMiB && limits.fileSizeMiB * MIB,
    as: limits.addressSpaceMiB && limits.addressSpaceMiB * MIB,
  };
  return {
    Memory: memBytes,
    OomScoreAdj: computeOomAdjustment({ cgroupLimits, isRevocable }),
    PidsLimit: ifEnforced('processes', processesMax),
    // Docker's value is the sum of memory and swap, so the default here allows no swap.
    MemorySwap: memBytes && (parameters.bytes('memory-swap') ?? memBytes),
    // The kernel has a minimum for shares and quota, and a maximum for shares.
    CpuShares: ifEnforced('cpus', cpus && toCpuShares(cpus)),
    CpuQuota: cpusMax && Math.max(1000, Math.round(cpusMax * CPU_PERIOD_US)),
    CpuPeriod: cpusMax && CPU_PERIOD_US,
    Ulimits: named.concat(
      Object.entries(ulimits).flatMap(([Name, limit]) =>
        limit === undefined ? [] : [{ Name, Soft: limit, Hard: limit }],
      ),
    ),
  };
}
