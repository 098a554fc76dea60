/** What a new leader reads from the tree: the frameworks, and what each of them has launched. */

import type { AttemptId, FrameworkId } from '../../../protocol/core/ids.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import { type ReadRecord, TreeReader, type TreeReaderDeps } from '../../client/tree-reader.ts';
import { decodeFramework, type Framework, type FrameworkNode } from '../frameworks/framework.ts';
import type { Frameworks } from '../frameworks/frameworks.ts';
import { decodeLaunch, type FoundLaunch } from '../launches/launch.ts';
import type { Reservations } from '../scheduling/ledger/reservations.ts';
import type { Inheritance } from './inheritance.ts';

export interface RecoveryDeps extends TreeReaderDeps {
  readonly frameworks: Frameworks;
  /** Of what operators have set. */
  readonly keepers: readonly { recover(reader: TreeReader): void }[];
  readonly reservations: Reservations;
  readonly isBundled: (id: FrameworkId) => boolean;
  /** Is told the launches. */
  readonly inheritance: Inheritance;
  readonly done: () => void;
}

export class Recovery {
  private readonly deps: RecoveryDeps;
  private readonly reader: TreeReader;

  constructor(deps: RecoveryDeps) {
    this.deps = deps;
    this.reader = new TreeReader(deps);
  }

  start(): void {
    this.deps.inheritance.beginReading();
    this.reader.start(
      treePaths.root,
      () => {
        for (const keeper of this.deps.keepers) keeper.recover(this.reader);
        this.deps.reservations.recover(this.reader, this.deps.log);
        this.reader.children(treePaths.frameworks, (id) => this.readFramework(id as FrameworkId));
      },
      this.deps.done,
    );
  }

  cancel(): void {
    this.reader.cancel();
  }

  private readFramework(id: FrameworkId): void {
    this.reader.get(treePaths.framework(id), (data) => {
      const node = data && this.readable(id, () => decodeFramework(data));
      if (node === undefined) return;
      const framework = this.recovered(id, node);
      readLaunches(
        this.reader,
        framework,
        (found) => this.deps.inheritance.found(found, framework),
        (attemptId, error) => this.noteUnreadable(attemptId, error),
      );
    });
  }

  private recovered(id: FrameworkId, node: FrameworkNode): Framework {
    const framework = this.deps.frameworks.recover(id, node, this.deps.isBundled(id));
    const { launches, executors } = this.deps.inheritance.launcherOf(id);
    return Object.assign(framework, { launches, executors });
  }

  private readable<Value>(id: string, decode: () => Value): Value | undefined {
    try {
      return decode();
    } catch (error) {
      this.noteUnreadable(id, error);
      return undefined;
    }
  }

  /** No master writes what is not readable: somebody with the system's secret did. It stays where it is. */
  private noteUnreadable(id: string, error: unknown): void {
    this.deps.log.error('record is not readable', { id, error: String(error) });
  }
}

/** Asks for all launches of a framework. Who reads ahead passes over what is unreadable: the leader meets it again. */
export function readLaunches(
  reader: TreeReader,
  framework: Pick<Framework, 'id' | 'isBundled'>,
  found: (launch: FoundLaunch) => void,
  unreadable: (id: AttemptId, error: unknown) => void = () => undefined,
): void {
  let last: FoundLaunch | undefined;
  const read: ReadRecord<FoundLaunch> = (name, keep) => {
    const attemptId = name as AttemptId;
    reader.get(treePaths.launch(framework.id, attemptId), (data) => {
      if (data === undefined) return;
      try {
        last = decodeLaunch(framework, attemptId, data, last);
        keep(last);
      } catch (error) {
        unreadable(attemptId, error);
      }
    });
  };
  reader.records(treePaths.launches(framework.id), read, found);
}
