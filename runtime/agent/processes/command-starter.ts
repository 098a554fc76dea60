/** Starts commands: prepares a run in the sandbox, and hands its request to a wrapper. */

import { lstatSync } from 'node:fs';
import type { LaunchFailure, LaunchSpec, ProcessIdentity } from '#actors/ports/processes.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { User, UserLookupResult, UserResolver } from '../host/users.ts';
import { prepareTerminals } from '../linux/terminal.ts';
import type { Prober } from '../prerequisites/prober.ts';
import { createRun, getCgroupName, getFullWork, getWorkOfRun } from '../sandbox/layout.ts';
import { parseLimitation } from '../sandbox/limitation.ts';
import { writeFiles } from '../sandbox/payload-files.ts';
import { findOrFence, parseEnd, parseStarted } from '../sandbox/runs.ts';
import type { Trash } from '../sandbox/trash.ts';
import type { WrapperRequest } from '../wrapper/request.ts';
import { type Job, Wrapper } from '../wrapper/wrapper.ts';
import { WrapperPool } from '../wrapper/wrapper-pool.ts';
import { AutogroupQueue } from './autogroups.ts';
import type { CommandTracker, TrackerDeps } from './command-tracker.ts';
import { buildWrapperRequest, isOtherAccount, type RunContext } from './launch-request.ts';
import { PendingLaunch } from './pending-launch.ts';

export type Launched = ProcessIdentity | LaunchFailure;

export interface StarterDeps extends TrackerDeps {
  readonly tracker: CommandTracker;
  readonly users: UserResolver;
  readonly prober: Prober;
  readonly trash: Trash;
  canLend(): boolean;
  removeSandbox(sandbox: string): void;
}

export class CommandStarter {
  private readonly deps: StarterDeps;
  /** Keyed by sandbox. */
  private readonly launches = new Map<string, PendingLaunch>();
  private readonly autogroups = new AutogroupQueue();
  private readonly wrappers = new WrapperPool();

  constructor(deps: StarterDeps) {
    this.deps = deps;
  }

  launch(spec: LaunchSpec, started: (result: Launched) => void): void {
    const { sandbox, user, prerequisites } = spec;
    if (findOrFence(this.deps.getSandboxPath(sandbox)) !== undefined) {
      setImmediate(started, { failure: `the sandbox ${sandbox} has been used already` });
      return;
    }
    const launch = new PendingLaunch(this.deps.getSandboxPath(sandbox), started);
    this.launches.set(sandbox, launch);
    const done = (result: Launched) => {
      this.launches.delete(sandbox);
      // The sandbox holds nothing useful, and nothing would remove it later.
      if ('failure' in result) {
        this.deps.removeSandbox(sandbox);
        this.deps.hostContext.cgroups?.release(sandbox);
      }
      // `lacking` is set if the wrapper has found one of the launch's directories missing or
      // broken.
      const { index = 0, verdict } = launch.job?.lacking ?? {};
      const obstacle = verdict && this.deps.prober.toObstacle(prerequisites![index]!, verdict);
      launch.finish(obstacle ? { failure: obstacle.message, obstacle } : result);
    };
    const spawnAs = (found?: UserLookupResult) => {
      const obstacle = this.deps.prober.findBareMount(prerequisites);
      try {
        if (found !== undefined && 'failure' in found) setImmediate(done, found);
        else if (obstacle) setImmediate(done, { failure: obstacle.message, obstacle });
        else launch.begin(() => this.spawn(spec, found, done));
      } catch (error) {
        setImmediate(done, { failure: (error as Error).message });
      }
    };
    if (user === undefined) spawnAs();
    else this.deps.users.find(user, spawnAs);
  }

  abandon(sandbox: string): void {
    this.launches.get(sandbox)?.abandon();
  }

  close(): void {
    this.wrappers.close();
  }

  private spawn(
    spec: LaunchSpec,
    user: User | undefined,
    started: (result: Launched) => void,
  ): Job {
    const context = this.prepareRun(spec, user);
    const { run } = context;
    const job = this.createJob(
      spec.sandbox,
      run,
      buildWrapperRequest(spec, context, user),
      started,
    );
    if (spec.files !== undefined) writeFiles(context.work, spec.files, user);
    const { input } = spec;
    if (input === undefined) this.wrappers.submit(job);
    else if (input === 'stream') new Wrapper({ shell: ['stream.sh', run] }).submit(job);
    else {
      prepareTerminals();
      const terminal = [input.rows, input.columns, user?.uid ?? ''].map(String);
      new Wrapper({ shell: ['terminal.sh', run, ...terminal] }).submit(job);
    }
    return job;
  }

  private prepareRun(spec: LaunchSpec, user: User | undefined): RunContext {
    if (spec.isRevocable && !this.deps.canLend())
      throw new MesozooError('LAUNCH_FAILED', 'this agent cannot enforce idle priority');
    const sandbox = this.deps.getSandboxPath(spec.sandbox);
    const work = getFullWork(sandbox);
    // An interrupted launch already gave the directory to the user, who may have planted links
    // where root is about to write.
    if (isOtherAccount(user) && lstatSync(work, { throwIfNoEntry: false })?.uid === user.uid)
      this.deps.trash.add(work);
    const mayBeCompact = spec.input === undefined;
    const run = createRun(sandbox, mayBeCompact, (directory) => this.deps.trash.add(directory));
    const temporary = this.deps.temporary.choose(run, isOtherAccount(user));
    return {
      run,
      work: getWorkOfRun(run),
      temporary,
      groups: this.deps.hostContext.cgroups?.buildRequest(getCgroupName(run), spec),
      sharedMiB: this.deps.hostContext.cgroups?.sharedMiB,
    };
  }

  private createJob(
    sandbox: string,
    run: string,
    request: WrapperRequest,
    done: (result: Launched) => void,
  ): Job {
    let child: ReturnType<CommandTracker['addChild']>;
    return {
      request,
      failed: (failure, record) => {
        // Without an exit record the wrapper was killed, and may have left cgroups behind.
        if (record === undefined) this.deps.tracker.cleanUpIfFinished(run);
        const exceeded = parseLimitation(record ?? '');
        const duringShutdown = record !== undefined && parseEnd(record).end.duringShutdown;
        done(
          exceeded === undefined
            ? { failure, ...(duringShutdown && { duringShutdown }) }
            : { failure: exceeded.message, reason: exceeded.reason },
        );
      },
      started: (record) => {
        child = this.deps.tracker.addChild(sandbox, parseStarted(run, record));
        this.autogroups.add(child.tree);
        done(child.tree.started.identity);
      },
      ended: (record) => child.ended(record),
    };
  }
}
