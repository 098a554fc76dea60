/** The port through which an agent keeps the directories of volumes: runtime/agent/host/volume-directories.ts. Callbacks come once, never inside the call. */
export interface VolumeDirectories {
  /** From "/" on, whether it is there or not. */
  pathOf(id: string): string;
  list(): readonly string[];
  /** Makes those that are missing, open to this account alone; without one to that of the agent. */
  make(ids: readonly string[], account: string | undefined, done: (failure?: string) => void): void;
  /** In bytes, by id; what cannot be measured is left out. */
  measure(ids: readonly string[], done: (bytes: ReadonlyMap<string, number>) => void): void;
  /** One that is not there is no failure. */
  remove(id: string, done: (failure?: string) => void): void;
}

/** `input`: lets a call in through the actor's mailbox. */
export function hostedVolumeDirectories(
  directories: VolumeDirectories,
  input: (call: () => void) => void,
): VolumeDirectories {
  return {
    pathOf: (id) => directories.pathOf(id),
    list: () => directories.list(),
    make: (ids, account, done) => directories.make(ids, account, (why) => input(() => done(why))),
    measure: (ids, done) => directories.measure(ids, (bytes) => input(() => done(bytes))),
    remove: (id, done) => directories.remove(id, (why) => input(() => done(why))),
  };
}
