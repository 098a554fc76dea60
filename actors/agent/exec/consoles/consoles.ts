/**
 * The consoles of an agent by the ids of their containers: those of attempts, and those of the commands that are nested
 * in them. A nested one is a command of exec/ with a name (decision 44).
 */
import type { TerminalSize } from '../../../../protocol/agents/attachment.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { AttemptId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { ContainerId } from '../../../../protocol/tasks/spec/container-info.ts';
import { containerIdOf } from '../../../shared/scheduler/container-status.ts';
import type { AttemptRecord, Chronicle } from '../../attempts/chronicle.ts';
import type { Execs } from '../execs.ts';
import { AttemptConsole, type AttemptConsoleDeps } from './attempt-console.ts';
import { CommandConsole } from './command-console.ts';
import type { Console, ConsoleEnd } from './console.ts';

// The directory of a nested container is made and removed from inside, so with the task's rights and in its view.
const ENTER =
  'MESOS_SANDBOX=$MESOZOO_SANDBOX/$0 && mkdir -p "$MESOS_SANDBOX" && cd "$MESOS_SANDBOX" && exec "$@"';
const REMOVE = 'cd "$MESOZOO_SANDBOX" && rm -rf "$0"';

export interface NestedCommand {
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly terminal: TerminalSize | undefined;
  /** If it names one, it has to be that of the task. */
  readonly user: string | undefined;
  /** It has streams, and starts where the task does. Any other has a directory, with its `stdout` and `stderr`. */
  readonly isSession: boolean;
}

interface Nested {
  readonly id: ContainerId;
  readonly attemptId: AttemptId;
  readonly console: Console;
  /** Below the sandbox of the attempt. */
  readonly directory: string | undefined;
}

export interface ConsolesDeps extends AttemptConsoleDeps {
  readonly chronicle: Chronicle;
  readonly execs: Execs;
  readonly ownAccount: string | undefined;
}

/** `parent.child` */
export function nameOf({ parent, value }: ContainerId): string {
  return parent === undefined ? value : `${nameOf(parent)}.${value}`;
}

export class Consoles {
  private readonly deps: ConsolesDeps;
  /** Of live attempts, from the first question on. */
  private readonly own = new Map<AttemptId, Console>();
  private readonly nested = new Map<string, Nested>();
  /** Names of nested ones, in the order of their ends. */
  private readonly over = new Set<string>();

  constructor(deps: ConsolesDeps) {
    this.deps = deps;
  }

  /** Also one that has ended lately. */
  find(id: ContainerId): Console | undefined {
    const nested = this.nested.get(nameOf(id));
    const record = nested ? undefined : this.recordOf(id);
    if (record === undefined) return nested?.console;
    const { attemptId, info, end } = record;
    const console =
      this.own.get(attemptId) ??
      new AttemptConsole(this.deps, attemptId, info.container?.tty_info !== undefined);
    if (end === undefined) this.own.set(attemptId, console);
    else console.finish(end);
    return console;
  }

  /** That a container is, or is nested in. */
  attemptOf(id: ContainerId): AttemptId | undefined {
    return (this.nested.get(nameOf(id)) ?? this.recordOf(id))?.attemptId;
  }

  runningNested(): ContainerId[] {
    return [...this.nested.values()].flatMap(({ id, console }) => (console.end ? [] : [id]));
  }

  /**
   * Under an id that nothing runs under. Undefined where its parent does not run. Throws NO_AUTH for another account than
   * the task's, and TOO_MANY_REQUESTS.
   */
  launch(id: Required<ContainerId>, command: NestedCommand): Console | undefined {
    const { attempts, execs, ownAccount } = this.deps;
    const above = this.nested.get(nameOf(id.parent));
    const attemptId = this.attemptOf(id.parent);
    const attempt = attemptId && attempts.running(attemptId);
    if (!attempt || above?.console.end !== undefined) return undefined;
    const account = attempt.task!.info.command!.user ?? ownAccount;
    if ((command.user ?? account) !== account)
      throw new MesozooError(
        'NO_AUTH',
        `A nested container runs as its task does ('${account}'): leave 'command.user' out`,
      );
    const { env, terminal, isSession } = command;
    const directory = isSession
      ? undefined
      : `${above?.directory ? `${above.directory}/` : ''}containers/${id.value}`;
    const isSilent = !isSession && terminal === undefined;
    const script = isSilent ? `${ENTER} >>stdout 2>>stderr` : ENTER;
    const argv = directory ? ['/bin/sh', '-c', script, directory, ...command.argv] : command.argv;
    const console = new CommandConsole(execs, attempt, { argv, env, terminal, isSilent });
    const name = nameOf(id);
    this.over.delete(name);
    this.nested.set(name, { id, attemptId: attempt.attemptId, console, directory });
    const tie = above?.console.whenEnded(() => console.signal('SIGKILL'));
    console.whenEnded(() => {
      tie?.cancel();
      if (this.over.add(name).size > limits.completedPerAgent)
        this.forget(this.over.values().next().value!);
    });
    return console;
  }

  /** The end and the directory of a nested one that is over. `done` may be called inside the call. Throws TOO_MANY_REQUESTS. */
  remove(id: ContainerId, done: () => void): void {
    const { attempts, execs } = this.deps;
    const nested = this.nested.get(nameOf(id));
    const attempt = nested && attempts.running(nested.attemptId);
    if (attempt && nested.directory) {
      const argv = ['/bin/sh', '-c', REMOVE, nested.directory];
      new CommandConsole(execs, attempt, { argv, env: {}, isSilent: true }).whenEnded(done);
    } else done();
    this.forget(nameOf(id));
  }

  attemptEnded(attemptId: AttemptId, end: ConsoleEnd): void {
    this.own.get(attemptId)?.finish(end);
    this.own.delete(attemptId);
  }

  private forget(name: string): void {
    this.over.delete(name);
    this.nested.delete(name);
  }

  private recordOf(id: ContainerId): AttemptRecord | undefined {
    const name = nameOf(id);
    return this.deps.chronicle
      .all()
      .findLast((record) => !record.membership?.isCustom && nameOf(containerIdOf(record)) === name);
  }
}
