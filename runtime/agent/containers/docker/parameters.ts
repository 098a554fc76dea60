/** Options of `docker run` in the words of the engine's API. create-body.ts joins them with the rest of a launch. */
import {
  type DockerParameters,
  type ParameterKey,
  valuesOf,
} from '../../../../protocol/tasks/spec/docker-parameters.ts';

/** In these the engine knows no names, and gives no chosen address. */
const BUILT_IN_NETWORKS = ['host', 'none', 'bridge', 'default'];

export class Parameters {
  private readonly given: DockerParameters;

  constructor(given: DockerParameters) {
    this.given = given;
  }

  all(key: ParameterKey): string[] {
    return valuesOf(this.given, key);
  }

  last(key: ParameterKey): string | undefined {
    return this.all(key).at(-1);
  }

  /** Of those written `NAME=VALUE`. */
  pairs(key: ParameterKey): Record<string, string> {
    return pairsOf(this.all(key));
  }

  /** Of a size such as `1.5g`. */
  bytes(key: ParameterKey): number | undefined {
    const size = this.last(key)?.toLowerCase();
    if (size === undefined) return undefined;
    const unit = /[kmgt]/.exec(size)?.[0] ?? ' ';
    return Math.round(Number.parseFloat(size) * 1024 ** ' kmgt'.indexOf(unit));
  }

  /** The fields of `HostConfig` that nothing else of a launch has a say in. */
  hostConfig() {
    return {
      // As the first process a command would not die of SIGTERM, and nobody would wait for orphans.
      Init: this.last('init') !== 'false',
      // The relay writes the output to the sandbox: a second copy would have no bound.
      LogConfig: { Type: this.last('log-driver') ?? 'none', Config: this.pairs('log-opt') },
      ExtraHosts: this.all('add-host'),
      Dns: this.all('dns'),
      DnsSearch: this.all('dns-search'),
      DnsOptions: this.all('dns-option'),
      IpcMode: this.last('ipc'),
      PidMode: this.last('pid'),
      CgroupnsMode: this.last('cgroupns'),
      CapAdd: this.all('cap-add'),
      CapDrop: this.all('cap-drop'),
      Sysctls: this.pairs('sysctl'),
      Runtime: this.last('runtime'),
      CpusetCpus: this.last('cpuset-cpus'),
      ShmSize: this.bytes('shm-size'),
      ReadonlyRootfs: this.last('read-only') === 'true',
      Tmpfs: pairsOf(this.all('tmpfs'), ':'),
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

  /** Which GPUs a `DeviceRequest` asks for. */
  gpus() {
    const said = this.last('gpus')?.replaceAll('"', '');
    if (said === undefined) return undefined;
    const ids = /^device=(.+)/.exec(said)?.[1]?.split(',');
    return ids === undefined ? { Count: said === 'all' ? -1 : Number(said) } : { DeviceIDs: ids };
  }
}

export function pairsOf(texts: readonly string[], sign = '='): Record<string, string> {
  const parts = texts.map((text) => text.split(sign));
  return Object.fromEntries(parts.map(([name, ...value]) => [name, value.join(sign)]));
}
