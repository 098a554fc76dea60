/**
 * The agent's consoles by container id: those of attempts, and those of nested containers. A nested
 * container is an exec command with a name (docs/design/masters.md#nested-containers).
 */

import type { TerminalSize } from '#protocol/agents/attachment.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSenderAccessError } from '#protocol/tasks/notification-senders.ts';
import type { ContainerId } from '#protocol/tasks/spec/container-info.ts';
import type { Holder } from '../../shared/auth/shared-limit.ts';
import { BoundedMap } from '../../shared/bounded-map.ts';
import { deriveContainerId } from '../../shared/scheduler/container-status.ts';
import type { AttemptHistory, AttemptRecord } from '../attempts/attempt-history.ts';
import { isSenderTask } from '../model/task.ts';
import { AttemptConsole, type AttemptConsoleDeps } from './attempt-console.ts';
import { CommandConsole } from './command-console.ts';
import type { Console, ConsoleEnd } from './console.ts';
import type { ExecManager } from './exec-manager.ts';

// A nested container's directory is created and removed from inside the task, with the task's
// permissions and mounts.
const ENTER =
  'MESOS_SANDBOX=$MESOZOO_SANDBOX/$0 && mkdir -p "$MESOS_SANDBOX" && cd "$MESOS_SANDBOX" && exec "$@"';
const REMOVE = 'cd "$MESOZOO_SANDBOX" && rm -rf "$0"';

export interface NestedCommand {
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly terminal: TerminalSize | undefined;
  /** If set, it must be the task's user. */
  readonly user: string | undefined;
  /**
   * A session has streams and starts in the task's directory. Otherwise the command gets its own
   * directory, with `stdout` and `stderr` files.
   */
  readonly isSession: boolean;
}

interface Nested {
  readonly id: ContainerId;
  readonly attemptId: AttemptId;
  readonly console: Console;
  /** Relative to the attempt's sandbox. */
  readonly directory: string | undefined;
}

export interface ConsoleRegistryDeps extends AttemptConsoleDeps {
  readonly history: AttemptHistory;
  readonly execs: ExecManager;
  readonly ownAccount: string | undefined;
}

/** Formats a container id as `parent.child`. */
export function formatContainerId({ parent, value }: ContainerId): string {
  return parent === undefined ? value : `${formatContainerId(parent)}.${value}`;
}

export class ConsoleRegistry {
  private readonly deps: ConsoleRegistryDeps;
  /** The consoles of live attempts, created on first use. */
  private readonly own = new Map<AttemptId, Console>();
  private readonly nested = new Map<string, Nested>();
  /** The names of exited nested containers, oldest first. */
  private readonly over = new BoundedMap<string, true>(limits.completedPerAgent, (_, name) =>
    this.forget(name),
  );

  constructor(deps: ConsoleRegistryDeps) {
    this.deps = deps;
  }

  /** Also finds a container that has exited recently. */
  find(id: ContainerId): Console | undefined {
    const nested = this.nested.get(formatContainerId(id));
    const record = nested ? undefined : this.getRecord(id);
    if (record === undefined) return nested?.console;
    const { attemptId, info, end } = record;
    const console =
      this.own.get(attemptId) ??
      new AttemptConsole(this.deps, attemptId, info.container?.tty_info !== undefined);
    if (end === undefined) this.own.set(attemptId, console);
    else console.finish(end);
    return console;
  }

  /** Returns the attempt that the container is, or is nested in. */
  findAttemptId(id: ContainerId): AttemptId | undefined {
    return (this.nested.get(formatContainerId(id)) ?? this.getRecord(id))?.attemptId;
  }

  runningNested(): ContainerId[] {
    return [...this.nested.values()].flatMap(({ id, console }) => (console.end ? [] : [id]));
  }

  /**
   * Launches a nested container under an id that is not running. Returns undefined if its parent is
   * not running. Throws NO_AUTH for an account other than the task's, NOT_ALLOWED in the sender of a
   * notification, and TOO_MANY_REQUESTS.
   */
  launch(id: Required<ContainerId>, command: NestedCommand, holder: Holder): Console | undefined {
    const { attempts, execs, ownAccount } = this.deps;
    const above = this.nested.get(formatContainerId(id.parent));
    const attemptId = this.findAttemptId(id.parent);
    const attempt = attemptId && attempts.running(attemptId);
    if (!attempt || above?.console.end !== undefined) return undefined;
    // A sender is a task that the cluster runs to deliver a notification. It is outside the limits
    // of its owner's roles, so nobody may run other commands in it.
    if (isSenderTask(attempt.task!)) throw createSenderAccessError(attempt.attemptId);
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
    const console = new CommandConsole(execs, attempt, holder, { argv, env, terminal, isSilent });
    const name = formatContainerId(id);
    this.over.delete(name);
    this.nested.set(name, { id, attemptId: attempt.attemptId, console, directory });
    const tie = above?.console.whenEnded(() => console.signal('SIGKILL'));
    console.whenEnded(() => {
      tie?.cancel();
      this.over.set(name, true);
    });
    return console;
  }

  /**
   * Removes the exit status and the directory of an exited nested container. `done` may be called
   * synchronously. Throws TOO_MANY_REQUESTS.
   */
  remove(id: ContainerId, done: () => void): void {
    const { attempts, execs } = this.deps;
    const nested = this.nested.get(formatContainerId(id));
    const attempt = nested && attempts.running(nested.attemptId);
    // A session has no directory. If the task has ended, the directory goes with its sandbox.
    if (attempt && nested.directory) {
      const argv = ['/bin/sh', '-c', REMOVE, nested.directory];
      // A user whose share is used up can still clean up.
      const holder = { name: attempt.task!.owner ?? LOCAL_USER, allowance: 'all' } as const;
      new CommandConsole(execs, attempt, holder, { argv, env: {}, isSilent: true }).whenEnded(done);
    } else done();
    this.forget(formatContainerId(id));
  }

  attemptEnded(attemptId: AttemptId, end: ConsoleEnd): void {
    this.own.get(attemptId)?.finish(end);
    this.own.delete(attemptId);
  }

  private forget(name: string): void {
    this.over.delete(name);
    this.nested.delete(name);
  }

  /** Skips the tasks of custom executors, which have no process of their own. */
  private getRecord(id: ContainerId): AttemptRecord | undefined {
    const name = formatContainerId(id);
    return this.deps.history
      .all()
      .findLast(
        (record) =>
          !record.membership?.isCustom && formatContainerId(deriveContainerId(record)) === name,
      );
  }
}
