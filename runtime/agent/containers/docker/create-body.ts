/** A launch in the words of the engine's `POST /containers/create`. */
import { existsSync } from 'node:fs';
import { basename, isAbsolute, resolve } from 'node:path';
import type { EngineVolume, ImageSpec, Mount } from '../../../../actors/ports/containers.ts';
import type { LaunchSpec } from '../../../../actors/ports/processes.ts';
import { cpuSharesOf } from '../../cgroups/settings.ts';
import type { User } from '../../processes/linux/users.ts';
import type { Image } from './images.ts';
import { Parameters, pairsOf } from './parameters.ts';

/** Where Mesos has it. */
const SANDBOX = '/mnt/mesos/sandbox';
const MIB = 1024 * 1024;
const CPU_PERIOD_US = 100_000;
/** Of NVIDIA's container toolkit: with it the engine brings the driver's libraries into a container. */
const NVIDIA_HOOK = '/usr/bin/nvidia-container-runtime-hook';

export interface Found {
  readonly image: Image;
  readonly account: User;
  readonly mounts: readonly Mount[];
  /** Further ones, whose sources are pins (pins.ts). */
  readonly pinned: readonly Mount[];
  /** The sandbox's own directory, on the machine. */
  readonly work: string;
  readonly labels: Readonly<Record<string, string>>;
}

export function createBody(spec: LaunchSpec, container: ImageSpec, found: Found) {
  const { image, account } = found;
  const parameters = new Parameters(container.parameters);
  const user = container.prefersImagesUser && account.uid === 0 ? undefined : account;
  const { entrypoint, privileged } = container;
  const ofImage = container.startsInSandbox ? undefined : image.Config?.WorkingDir;
  const hasInput = spec.input !== undefined;
  const ports = portsOf(container);
  return {
    Image: container.image,
    ...(spec.argv.length > 0 && { Cmd: spec.argv }),
    ...(entrypoint !== undefined && { Entrypoint: [entrypoint] }),
    Env: environmentOf({ ...parameters.pairs('env'), ...spec.env }, found),
    User: parameters.last('user') ?? (user && `${user.uid}:${user.gid}`),
    WorkingDir: parameters.last('workdir') ?? spec.directory ?? (ofImage || SANDBOX),
    Hostname: parameters.last('hostname') ?? container.hostname,
    Labels: { ...parameters.pairs('label'), ...found.labels, 'mesozoo.attempt': spec.sandbox },
    Tty: typeof spec.input === 'object',
    OpenStdin: hasInput,
    StdinOnce: spec.input === 'stream',
    ExposedPorts: Object.fromEntries(Object.keys(ports).map((port) => [port, {}])),
    NetworkingConfig: parameters.networkingConfig(container.network),
    HostConfig: {
      ...parameters.hostConfig(),
      NetworkMode: container.network,
      PortBindings: ports,
      Privileged: privileged,
      GroupAdd: [...(user?.groups.map(String) ?? []), ...parameters.all('group-add')],
      // Else a setuid program in the image would make its account root, over all that is mounted.
      SecurityOpt: [
        ...(privileged ? [] : ['no-new-privileges']),
        ...parameters.all('security-opt'),
      ],
      ...mountsOf(found, container, parameters),
      ...devicesOf(spec, parameters),
      ...limitsOf(spec, parameters),
    },
  };
}

function environmentOf(env: LaunchSpec['env'], { image, account }: Found): string[] {
  // The image does not know the account, so it has no home for it.
  const defaults = { LANG: 'C.UTF-8', TMPDIR: '/tmp', ...(account.uid !== 0 && { HOME: SANDBOX }) };
  return Object.entries({
    ...defaults,
    ...pairsOf(image.Config?.Env ?? []),
    ...env,
    MESOZOO_SANDBOX: SANDBOX,
    MESOS_SANDBOX: SANDBOX,
    MESOS_DIRECTORY: SANDBOX,
  }).map((pair) => pair.join('='));
}

function portsOf({ published }: ImageSpec) {
  const groups = Map.groupBy(published, ({ port, protocol }) => `${port}/${protocol}`);
  return Object.fromEntries(
    Array.from(groups, ([port, ofPort]) => [
      port,
      ofPort.map(({ hostPort }) => ({ HostPort: String(hostPort) })),
    ]),
  );
}

/** `Binds` need not be there until the start, as pins and what is made in the sandbox; `Mounts` are never made by the engine. */
function mountsOf(
  { mounts, pinned, work }: Found,
  { engineVolumes }: ImageSpec,
  parameters: Parameters,
) {
  const inSandbox = mounts.filter(({ source }) => !isAbsolute(source));
  const place = ({ target, readOnly }: Mount | EngineVolume) => ({
    Target: resolve(SANDBOX, target),
    ReadOnly: readOnly,
  });
  const directories = mounts
    .filter(({ source }) => isAbsolute(source))
    .map((mount) => ({
      Type: 'bind',
      Source: mount.source,
      ...place(mount),
      // Engines before 25 leave what is mounted below it writable.
      BindOptions: { NonRecursive: mount.readOnly },
    }));
  const volumes = engineVolumes.map((volume) => ({
    Type: 'volume',
    Source: volume.name,
    ...place(volume),
    VolumeOptions: {
      DriverConfig: {
        Name: volume.driver ?? parameters.last('volume-driver'),
        Options: volume.options,
      },
    },
  }));
  return {
    Binds: [{ source: '.', target: '.', readOnly: false }, ...inSandbox, ...pinned].map(
      (one) => `${resolve(work, one.source)}:${place(one).Target}:${one.readOnly ? 'ro' : 'rw'}`,
    ),
    Mounts: [...directories, ...volumes],
  };
}

/** A container has no device but those it is given. GPUs that are booked for it win over those that it names. */
function devicesOf({ devices, env }: LaunchSpec, parameters: Parameters) {
  const given = devices?.given ?? [];
  const booked = existsSync(NVIDIA_HOOK) && env.NVIDIA_VISIBLE_DEVICES;
  const gpus = given.length === 0 ? parameters.gpus() : booked && { DeviceIDs: booked.split(',') };
  const named = parameters.all('device').map((text) => text.split(':'));
  return {
    Devices: [...given.filter(existsSync).map((path) => [path]), ...named].map(
      ([path, ...more]) => ({
        PathOnHost: path,
        PathInContainer: more.find(isAbsolute) ?? devicePath(path!),
        CgroupPermissions: more.find((part) => !isAbsolute(part)) ?? 'rw',
      }),
    ),
    DeviceRequests: gpus ? [{ ...gpus, Capabilities: [['gpu']] }] : [],
  };
}

/** Where programs look for it. */
export function devicePath(path: string): string {
  return path.startsWith('/dev/') ? path : `/dev/${basename(path)}`;
}

function limitsOf({ bounds, limits = {} }: LaunchSpec, parameters: Parameters) {
  const named = parameters.ulimits();
  const cpusMax = bounds?.cpusMax ?? Number(parameters.last('cpus') ?? 0);
  const { cpus, memMiBMax, processesMax } = bounds ?? {};
  const memBytes = memMiBMax && Math.ceil(memMiBMax * MIB);
  const ulimits = {
    nofile: limits.openFiles,
    fsize: limits.fileSizeMiB && limits.fileSizeMiB * MIB,
    as: limits.addressSpaceMiB && limits.addressSpaceMiB * MIB,
  };
  return {
    Memory: memBytes,
    PidsLimit: processesMax,
    MemorySwap: memBytes && (parameters.bytes('memory-swap') ?? memBytes),
    // The kernel takes no less of either, and no more shares.
    CpuShares: cpus && cpuSharesOf(cpus),
    CpuQuota: cpusMax && Math.max(1000, Math.round(cpusMax * CPU_PERIOD_US)),
    CpuPeriod: cpusMax && CPU_PERIOD_US,
    Ulimits: named.concat(
      Object.entries(ulimits).flatMap(([Name, most]) =>
        most === undefined ? [] : [{ Name, Soft: most, Hard: most }],
      ),
    ),
  };
}
