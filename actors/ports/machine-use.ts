/** The port by which an agent sees what any program on its machine uses, be it a task or not. */
export interface MachineUse {
  /** On which something listens at this moment: TCP or UDP, at any address. */
  listeningPorts(): ReadonlySet<number>;
  /**
   * For each GPU that a process computes on, by its id, that process' pid. Empty where that cannot be found out. `done` is
   * called once, within GPU_LOOK_MS, never inside the call.
   */
  busyGpus(done: (pids: ReadonlyMap<string, number>) => void): void;
}

export const GPU_LOOK_MS = 6_000;

export function hostedMachineUse(use: MachineUse, input: (call: () => void) => void): MachineUse {
  return {
    listeningPorts: () => use.listeningPorts(),
    busyGpus: (done) => use.busyGpus((pids) => input(() => done(pids))),
  };
}
