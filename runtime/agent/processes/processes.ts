/**
 * The port Processes on Linux: commands in sessions of their own, under a wrapper (wrapper.pl) that outlives the
 * agent and keeps the exit status for whoever comes next.
 *
 * While the agent that launched a command lives, it is told of the end by the wrapper; adopted.ts looks after the others.
 */
import { lstatSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { Logger, TcpEnds } from '../../../actors/ports/actor.ts';
import type { InsideCommand, InsideHandlers } from '../../../actors/ports/inside.ts';
import type {
  LaunchFailure,
  LaunchSpec,
  Pipe,
  PipeHandlers,
  ProcessEnd,
  Processes,
  ProcessIdentity,
  ProcessUsage,
} from '../../../actors/ports/processes.ts';
import type { TerminalSize } from '../../../protocol/agents/attachment.ts';
import { assert, MesozooError } from '../../../protocol/core/errors.ts';
import type { SignalTarget, TaskSignal } from '../../../protocol/tasks/spec/signals.ts';
import { hasPeerEnd } from '../../net/tcp-ends.ts';
import type { Cgroups } from '../cgroups/cgroups.ts';
import { makePassable } from '../host/passable.ts';
import { Adopted } from './adopted.ts';
import { connectTo, openInput } from './input.ts';
import { type InsideOrder, InsideProcess } from './inside.ts';
import { limitationOf } from './limitation.ts';
import { Family, type Machine } from './linux/family.ts';
import { bootId, kernelUnits } from './linux/proc.ts';
import { ProcessTable } from './linux/process-table.ts';
import { prepareTerminals, resizeTerminal } from './linux/terminal.ts';
import { type User, type UserAnswer, Users } from './linux/users.ts';
import { probe } from './probe.ts';
import { writeFiles } from './sandbox/brought-files.ts';
import { DirectoryLooks } from './sandbox/directory-looks.ts';
import { listSandboxes, measureSandboxes } from './sandbox/kept-sandboxes.ts';
import { readOutputFile } from './sandbox/output-file.ts';
import {
  type EndNote,
  findOrPrevent,
  findStarted,
  groupNameOf,
  newRun,
  parseEnd,
  parseStarted,
  readStarted,
  runOfGroup,
  type Started,
  workDirectory,
} from './sandbox/runs.ts';
import { TemporaryDirectories } from './sandbox/temporary.ts';
import { Trash } from './sandbox/trash.ts';
import { isOtherAccount, type Order, orderOf, type Place } from './wrapper/command.ts';
import { prepareLauncher } from './wrapper/launcher.ts';
import { type Job, Wrapper } from './wrapper/wrapper.ts';
import { WrapperPool } from './wrapper/wrapper-pool.ts';

type Launched = ProcessIdentity | LaunchFailure;

/** A command whose wrapper talks to this process. */
interface Child {
  readonly family: Family;
  /** As its wrapper has told it. */
  note?: EndNote;
  told?: () => void;
}

export class LinuxProcesses implements Processes {
  private readonly root: string;
  private readonly machine: Machine;
  readonly trash: Trash;
  private readonly temporary: TemporaryDirectories;
  private readonly adopted: Adopted;
  protected readonly users = new Users();
  private readonly directories = new DirectoryLooks();
  private readonly wrappers = new WrapperPool();
  /** By sandbox. */
  private readonly children = new Map<string, Child>();
  /** All that were launched, found or watched, until their end is told; by `keyOf`. */
  private readonly families = new Map<string, Family>();
  /** With the sandbox of the command that each runs in. */
  private readonly insides = new Map<InsideCommand, string>();

  /** Everything is kept under `root`, which is made where it is missing. Without `cgroups` no bounds are enforced. */
  constructor(root: string, log: Logger, cgroups?: Cgroups) {
    this.root = resolve(root);
    this.machine = { bootId: bootId(), units: kernelUnits(), table: new ProcessTable(), cgroups };
    makePassable(this.root);
    prepareLauncher();
    this.trash = new Trash(this.root, log);
    this.temporary = new TemporaryDirectories(this.root);
    this.adopted = new Adopted(this.machine.table, log);
    for (const name of cgroups?.survey() ?? []) this.clearIfOver(runOfGroup(this.root, name));
  }

  launch(spec: LaunchSpec, started: (result: Launched) => void): void {
    if (findOrPrevent(this.directoryOf(spec.sandbox)) !== undefined) {
      const failure = `the sandbox ${spec.sandbox} has been used already`;
      setImmediate(started, { failure });
      return;
    }
    const answer = (result: Launched) => {
      // There is nothing in it that anybody could want, and nobody who would remove it later.
      if ('failure' in result) this.removeSandbox(spec.sandbox);
      started(result);
    };
    const spawnAs = (user: User | undefined) => {
      try {
        this.spawn(spec, user, answer);
      } catch (error) {
        setImmediate(answer, { failure: (error as Error).message });
      }
    };
    if (spec.user === undefined) {
      spawnAs(undefined);
      return;
    }
    this.users.find(spec.user, (found) => {
      if ('failure' in found) setImmediate(answer, found);
      else spawnAs(found);
    });
  }

  watch(sandbox: string, identity: ProcessIdentity, ended: (end: ProcessEnd) => void): void {
    const child = this.children.get(sandbox);
    const started = child?.family.started ?? findStarted(this.directoryOf(sandbox));
    if (started === undefined || started.identity.startedAt !== identity.startedAt) {
      // Its directory is gone, or was lost with the machine: nobody will ever know.
      setImmediate(ended, { kind: 'vanished' } satisfies ProcessEnd);
      return;
    }
    const family = this.familyOf(started);
    const finish = (end: ProcessEnd) => {
      family.close();
      this.families.delete(keyOf(started.identity));
      for (const [command, host] of this.insides) if (host === sandbox) command.destroy();
      if (end.kind === 'vanished') this.temporary.remove(started.runDirectory);
      ended(end);
    };
    if (child === undefined) {
      this.adopted.add(family, finish);
      return;
    }
    child.told = () => {
      this.children.delete(sandbox);
      if (child.note?.isClean) finish(child.note.end);
      else this.adopted.add(family, finish, child.note);
    };
    if (family.hasLeftWrapper) setImmediate(child.told);
  }

  find(sandbox: string): ProcessIdentity | undefined {
    const started = findOrPrevent(this.directoryOf(sandbox));
    return started && this.familyOf(started).started.identity;
  }

  signal(identity: ProcessIdentity, signal: TaskSignal, to?: SignalTarget): void {
    this.families.get(keyOf(identity))?.signal(signal, to);
  }

  usage(identity: ProcessIdentity): ProcessUsage | undefined {
    return this.families.get(keyOf(identity))?.usage();
  }

  readonly readOutput: Processes['readOutput'] = (sandbox, stream, offset, length) =>
    readOutputFile(join(workDirectory(this.directoryOf(sandbox)), stream), offset, length);

  openInput(sandbox: string, handlers: PipeHandlers): Pipe | undefined {
    const started = findStarted(this.directoryOf(sandbox));
    return started && openInput(started.runDirectory, handlers);
  }

  isPeerOf(identity: ProcessIdentity, connection: TcpEnds): boolean {
    return hasPeerEnd(
      this.membersOf(identity).map(({ pid }) => pid),
      connection,
    );
  }

  protected membersOf(identity: ProcessIdentity): readonly { readonly pid: number }[] {
    this.machine.table.forget();
    return this.families.get(keyOf(identity))?.members() ?? [];
  }

  weigh(identity: ProcessIdentity, cpus: number): void {
    this.families.get(keyOf(identity))?.group?.weigh(cpus);
  }

  resize(identity: ProcessIdentity, size: TerminalSize): void {
    const leader = this.families.get(keyOf(identity))?.leader();
    if (leader !== undefined) resizeTerminal(leader.terminal, size);
  }

  runInside(spec: LaunchSpec, handlers: InsideHandlers): InsideCommand {
    const command: InsideCommand = new InsideProcess(this.orderInside(spec), spec.input, {
      ...handlers,
      ended: (end) => {
        this.insides.delete(command);
        handlers.ended(end);
      },
    });
    this.insides.set(command, spec.sandbox);
    return command;
  }

  readonly probe = probe;

  readonly connect = connectTo;

  readonly lookAtDirectory: Processes['lookAtDirectory'] = (...asked) =>
    this.directories.look(...asked);

  readonly listSandboxes = () => listSandboxes(this.root);

  readonly measureSandboxes: Processes['measureSandboxes'] = (...asked) =>
    measureSandboxes(this.root, ...asked);

  removeSandbox(sandbox: string): void {
    this.trash.add(this.directoryOf(sandbox));
  }

  /** Stops looking; commands go on. */
  close(): void {
    this.adopted.stop();
    for (const family of this.families.values()) family.close();
    this.wrappers.close();
    this.directories.close();
  }

  // ── Launching ─────────────────────────────────────────────────────────────────────────────────────────────

  private spawn(
    spec: LaunchSpec,
    user: User | undefined,
    started: (result: Launched) => void,
  ): void {
    const place = this.newPlace(spec, user);
    const { run } = place;
    const job = this.jobOf(spec.sandbox, run, orderOf(spec, place, user), started);
    if (spec.files !== undefined) writeFiles(place.work, spec.files, user);
    const { input } = spec;
    if (input === undefined) this.wrappers.run(job);
    else if (input === 'stream') new Wrapper({ around: ['stream.sh', run] }).run(job);
    else {
      prepareTerminals();
      const terminal = [input.rows, input.columns, user?.uid ?? ''].map(String);
      new Wrapper({ around: ['terminal.sh', run, ...terminal] }).run(job);
    }
  }

  private newPlace(spec: LaunchSpec, user: User | undefined): Place {
    const sandbox = this.directoryOf(spec.sandbox);
    const work = workDirectory(sandbox);
    // A launch that was cut short has given it away: its owner may have put links where root is about to write.
    if (isOtherAccount(user) && lstatSync(work, { throwIfNoEntry: false })?.uid === user.uid)
      this.trash.add(work);
    const run = newRun(sandbox);
    const temporary = this.temporary.of(run, isOtherAccount(user));
    return { run, work, temporary, groups: this.machine.cgroups?.orderOf(groupNameOf(run), spec) };
  }

  /** Rejects with LAUNCH_FAILED. */
  private async orderInside(spec: LaunchSpec): Promise<InsideOrder> {
    const user = await new Promise<UserAnswer | undefined>((found) =>
      spec.user === undefined ? found(undefined) : this.users.find(spec.user, found),
    );
    if (user !== undefined && 'failure' in user)
      throw new MesozooError('LAUNCH_FAILED', user.failure);
    const { started, group } = this.running(spec.sandbox);
    const [run, work] = [started.runDirectory, workDirectory(this.directoryOf(spec.sandbox))];
    const temporary = this.temporary.of(run, isOtherAccount(user));
    const entrances = group?.entrances() ?? [];
    return { order: orderOf(spec, { run, work, temporary, entrances }, user), uid: user?.uid };
  }

  /** Throws LAUNCH_FAILED. */
  private running(sandbox: string): Family {
    const started = findStarted(this.directoryOf(sandbox));
    const family = started && this.families.get(keyOf(started.identity));
    if (family?.leader() === undefined)
      throw new MesozooError('LAUNCH_FAILED', 'the task has ended');
    return family;
  }

  private jobOf(
    sandbox: string,
    run: string,
    order: Order,
    answer: (result: Launched) => void,
  ): Job {
    let child: Child;
    return {
      order,
      failed: (failure, note) => {
        if (note === undefined) this.clearIfOver(run);
        const met = limitationOf(note ?? '');
        answer(met === undefined ? { failure } : { failure: met.message, reason: met.reason });
      },
      started: (note) => {
        const family = this.familyOf(parseStarted(run, note));
        child = { family };
        this.children.set(sandbox, child);
        answer(family.started.identity);
      },
      ended: (note) => {
        child.family.hasLeftWrapper = true;
        if (note !== undefined) child.note = parseEnd(note);
        child.told?.();
      },
    };
  }

  /** What a wrapper has left that was killed before its command began or after it ended, or whose sandbox is gone. */
  private clearIfOver(run: string): void {
    const started = readStarted(run);
    const family = new Family(
      started ?? parseStarted(run, `0 0 0 ${this.machine.bootId}`),
      this.machine,
    );
    if (family.leader() !== undefined) return;
    // A wrapper that is on its way must not start in groups that are being removed.
    if (started === undefined && findOrPrevent(dirname(run))?.runDirectory === run) return;
    this.adopted.add(family, () => this.temporary.remove(run));
  }

  private familyOf(started: Started): Family {
    const key = keyOf(started.identity);
    const family = this.families.get(key) ?? new Family(started, this.machine);
    this.families.set(key, family);
    return family;
  }

  private directoryOf(sandbox: string): string {
    assert(/^[A-Za-z0-9][A-Za-z0-9._-]{0,200}$/.test(sandbox), `"${sandbox}" is no sandbox name`);
    return `${this.root}/${sandbox}`;
  }
}

function keyOf({ pid, startedAt }: ProcessIdentity): string {
  return `${pid} ${startedAt}`;
}
