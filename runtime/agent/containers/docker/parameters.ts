/**
 * Translates `docker run` options into fields of the engine's API. create-body.ts merges them with
 * the rest of the launch.
 */
import {
  type DockerParameters,
  getParameterValues,
  type ParameterKey,
} from '#protocol/tasks/spec/docker-parameters.ts';

/** These networks support neither aliases nor static addresses. */
export const BUILT_IN_NETWORKS = ['host', 'none', 'bridge', 'default'];

export class RunParameters {
  private readonly parameters: DockerParameters;

  constructor(parameters: DockerParameters) {
    this.parameters = parameters;
  }

  all(key: ParameterKey): string[] {
    return getParameterValues(this.parameters, key);
  }

  last(key: ParameterKey): string | undefined {
    return this.all(key).at(-1);
  }

  /** Parses values of the form `NAME=VALUE`. */
  pairs(key: ParameterKey): Record<string, string> {
    return parsePairs(this.all(key));
  }

  /** Parses a size such as `1.5g`. */
  bytes(key: ParameterKey): number | undefined {
    const size = this.last(key)?.toLowerCase();
    if (size === undefined) return undefined;
    const unit = /[kmgt]/.exec(size)?.[0] ?? ' ';
    return Math.round(Number.parseFloat(size) * 1024 ** ' kmgt'.indexOf(unit));
  }

  /** Returns the fields of `HostConfig` that depend only on the parameters. */
  hostConfig() {
    return {
      // The relay writes the output to the sandbox; the engine's copy would grow without limit.
      LogConfig: { Type: this.last('log-driver') ?? 'none', Config: this.pairs('log-opt') },
      ExtraHosts: this.all('add-host'),
      Dns: this.all('dns'),
      DnsSearch: this.all('dns-search'),
      DnsOptions: this.all('dns-option'),
      IpcMode: this.last('ipc'),
      PidMode: this.last('pid'),
      UTSMode: this.last('uts'),
      UsernsMode: this.last('userns'),
      DeviceCgroupRules: this.all('device-cgroup-rule'),
      CgroupnsMode: this.last('cgroupns'),
      CapAdd: this.all('cap-add'),
      Sysctls: this.pairs('sysctl'),
      Runtime: this.last('runtime'),
      CpusetCpus: this.last('cpuset-cpus'),
      ShmSize: this.bytes('shm-size'),
      ReadonlyRootfs: this.last('read-only') === 'true',
      Tmpfs: parsePairs(this.all('tmpfs'), ':'),
      StorageOpt: this.pairs('storage-opt'),
      VolumeDriver: this.last('volume-driver'),
    };
  }

  networkingConfig(network: string) {
    if (BUILT_IN_NETWORKS.includes(network)) return undefined;
    const Aliases = [...this.all('net-alias'), ...this.all('network-alias')];
    const IPAMConfig = { IPv4Address: this.last('ip') };
    return { EndpointsConfig: { [network]: { Aliases, IPAMConfig } } };
  }

  ulimits() {
    return Object.entries(this.pairs('ulimit')).map(([Name, both]) => {
      const [Soft, Hard = Soft] = both.split(':').map(Number);
      return { Name, Soft, Hard };
    });
  }

  /** Returns the GPU selection for a `DeviceRequest`. */
  gpus() {
    const text = this.last('gpus')?.replaceAll('"', '');
    if (text === undefined) return undefined;
    const ids = /^device=(.+)/.exec(text)?.[1]?.split(',');
    return ids === undefined ? { Count: text === 'all' ? -1 : Number(text) } : { DeviceIDs: ids };
  }
}

export function parsePairs(texts: readonly string[], sign = '='): Record<string, string> {
  const parts = texts.map((text) => text.split(sign));
  return Object.fromEntries(parts.map(([name, ...value]) => [name, value.join(sign)]));
}
