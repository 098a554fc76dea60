/** The port through which an agent keeps the folders of volumes: runtime/agent/host/volume-folders.ts. Callbacks come once, never inside the call. */
export interface VolumeFolders {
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
export function hostedVolumeFolders(
  folders: VolumeFolders,
  input: (call: () => void) => void,
): VolumeFolders {
  return {
    pathOf: (id) => folders.pathOf(id),
    list: () => folders.list(),
    make: (ids, account, done) => folders.make(ids, account, (why) => input(() => done(why))),
    measure: (ids, done) => folders.measure(ids, (bytes) => input(() => done(bytes))),
    remove: (id, done) => folders.remove(id, (why) => input(() => done(why))),
  };
}
