/** The port through which an agent reads the state of its host: ports, GPUs and the health check. */
export interface HostUsage {
  /** Returns the TCP and UDP ports that currently have a listener, on any address. */
  listeningPorts(): ReadonlySet<number>;
  /** Returns why no sandbox can be written. */
  checkDisk?(): string | undefined;
  /** Returns why no task should start, although a sandbox can still be written. */
  checkHeadroom?(): string | undefined;
  readonly hasHealthCheck: boolean;
  /**
   * Absent if the host has nothing to read. `done` is called once, asynchronously, within a bounded
   * time, with results that are no older than the call. Calls must not overlap.
   */
  readonly read?: ((done: (reading: HostReading) => void) => void) | undefined;
}

/** Errors are single lines. */
export interface HostReading {
  /** Why the operator's health check has failed. */
  readonly checkError?: string | undefined;
  /** Absent if the GPUs are declared and not detected. */
  readonly gpus?: GpuReading | undefined;
  /** Maps the id of each busy GPU to a pid that uses it. */
  readonly busyGpus?: ReadonlyMap<string, number> | undefined;
}

export interface GpuReading {
  /** The GPUs that work, by UUID, in the order of `nvidia-smi`. */
  readonly samples: ReadonlyMap<string, GpuSample>;
  readonly error?: string | undefined;
}

/** A figure is absent if the device does not report it. */
export interface GpuSample {
  readonly loadPercent?: number | undefined;
  readonly memMiB?: number | undefined;
}

export function wrapHostUsage(use: HostUsage, input: (call: () => void) => void): HostUsage {
  const { read } = use;
  return { ...use, read: read && ((done) => read((reading) => input(() => done(reading)))) };
}
