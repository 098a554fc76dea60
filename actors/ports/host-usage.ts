/** The port through which an agent detects ports and GPUs in use by any program on its host. */
export interface HostUsage {
  /** Returns the TCP and UDP ports that currently have a listener, on any address. */
  listeningPorts(): ReadonlySet<number>;
  /**
   * Maps the id of each busy GPU to the pid that uses it. Empty if that cannot be determined.
   * `done` is called once, asynchronously, within GPU_PROBE_TIMEOUT_MS.
   */
  busyGpus(done: (pids: ReadonlyMap<string, number>) => void): void;
}

export const GPU_PROBE_TIMEOUT_MS = 6_000;

export function wrapHostUsage(use: HostUsage, input: (call: () => void) => void): HostUsage {
  return {
    listeningPorts: () => use.listeningPorts(),
    busyGpus: (done) => use.busyGpus((pids) => input(() => done(pids))),
  };
}
