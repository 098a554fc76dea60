/**
 * Runs the install of a source once for all tasks that need the same result, as a process of its
 * own in a sandbox of its own, and packs what it leaves (docs/design/agents.md#installs).
 */
import { hash, randomUUID } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import type {
  LaunchFailure,
  LaunchSpec,
  ProcessEnd,
  Processes,
  ProcessIdentity,
} from '#actors/ports/processes.ts';
import type { SourceStep } from '#actors/ports/sources.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { InstallSettings } from '#protocol/sources/fields.ts';
import { tryRead } from '../../basics/try-read.ts';
import { measureDiskSpace } from '../host/disk-space.ts';
import { wrapWithUser } from '../host/user-processes.ts';
import type { User } from '../host/users.ts';
import { runProgram } from '../wrapper/launcher.ts';
import { getFileName, type Pins, type SourceCache } from './cache.ts';
import { type InstallInputs, selectInputs } from './install-inputs.ts';
import { buildInstallSpec, type InstallSpec } from './install-spec.ts';
import { formatHeader } from './manifest.ts';
import { SharedWork, untilAborted } from './shared-work.ts';
import type { Staging } from './staging.ts';
import { runOnTree } from './trees.ts';

const SANDBOX_PREFIX = 'install-';
const OUTPUT_BYTES_MAX = 256 * 1024;
/** With the rest of the message, this fits into that of a status. */
const QUOTED_CHARACTERS_MAX = 700;
const SELECTIONS_KEPT = 16;
const DISK_CHECK_MS = 1_000;
/** Many tasks share one look at the host's programs. */
const PROGRAMS_TTL_MS = 2_000;
const PROGRAMS_TIMEOUT_SECONDS = 30;
/** Compiled modules and virtual environments work only with the programs that have made them. */
const PROGRAMS_SCRIPT = `PATH=$1; set --
for name in node npm pnpm python python3 uv; do path=$(command -v $name) && set -- "$@" "$path"; done
[ $# = 0 ] || command -p stat -Lc '%n %s %Y' -- "$@"`;

export type InstallProcesses = Pick<
  Processes,
  | 'launch'
  | 'abandon'
  | 'watch'
  | 'find'
  | 'signal'
  | 'readOutput'
  | 'fetchImage'
  | 'measureSandboxes'
  | 'removeSandbox'
>;

export interface InstallerDeps {
  readonly processes: InstallProcesses;
  readonly cache: SourceCache;
  readonly staging: Staging;
  readonly sandboxes: string;
  readonly timeoutMs: number;
}

export interface InstallRequest {
  readonly owner: string;
  readonly settings: InstallSettings;
  /** The source's manifest, which the caller has pinned. */
  readonly source: string;
  readonly task: LaunchSpec;
  readonly user: User | undefined;
  /** Gets the manifest of the result. */
  readonly pins: Pins;
  readonly onStep: (step: SourceStep) => void;
}

export interface InstallFailure extends LaunchFailure {
  readonly output?: Uint8Array | undefined;
}

interface Outcome {
  readonly failure: InstallFailure | undefined;
  /** The limits under which the install has run. */
  readonly limits: string;
}

export class Installer {
  private readonly deps: InstallerDeps;
  private readonly installs = new SharedWork<Outcome>();
  private readonly selections = new BoundedMap<string, Promise<InstallInputs>>(SELECTIONS_KEPT);
  private readonly programs = new Map<string, Promise<string>>();

  constructor(deps: InstallerDeps) {
    this.deps = deps;
  }

  /** Kills the installs that an earlier agent process has left, and removes their sandboxes. */
  removeAbandoned(): void {
    const { processes, sandboxes } = this.deps;
    const names = tryRead(() => readdirSync(sandboxes)) ?? [];
    for (const sandbox of names.filter((name) => name.startsWith(SANDBOX_PREFIX))) {
      const identity = tryRead(() => processes.find(sandbox));
      if (identity === undefined) processes.removeSandbox(sandbox);
      else {
        processes.watch(sandbox, identity, () => processes.removeSandbox(sandbox));
        processes.signal(identity, 'SIGKILL');
      }
    }
  }

  /** Resolves with the manifest of the result. Rejects if the install cannot be prepared. */
  async provide(request: InstallRequest, signal: AbortSignal): Promise<string | InstallFailure> {
    const { cache, sandboxes } = this.deps;
    const { owner, settings, task, user } = request;
    const inputs = await untilAborted(this.selectInputs(request), signal);
    const spec = buildInstallSpec(task, settings.command, inputs.variableNames, sandboxes);
    const programs = await untilAborted(this.identifyPrograms(task, spec, user), signal);
    const { argv, container, env } = spec;
    // The programs that the PATH leads to stand for it, because every shell has another.
    const variables = { ...env, ...(container?.kind !== 'image' && { PATH: '' }) };
    const key = JSON.stringify([user?.uid, argv, container, variables, programs, inputs.digest]);
    const manifest = getFileName(owner, `install-${hash('sha256', key)}`, 'manifest');
    request.pins.add(manifest);
    while (!cache.use(manifest)) {
      request.onStep('installing');
      const { failure, limits } = await this.installs.join(manifest, signal, async (abandoned) => ({
        failure: await this.install(manifest, request, spec, inputs, abandoned),
        limits: formatLimits(spec),
      }));
      // Under this task's own limits, an install that has failed for another may succeed.
      if (failure !== undefined && limits === formatLimits(spec)) return failure;
    }
    return manifest;
  }

  private selectInputs({ source, settings }: InstallRequest): Promise<InstallInputs> {
    const { cache } = this.deps;
    // A source that is fetched again has the same name, but other packs.
    const key = JSON.stringify([source, cache.readHeader(source), settings.inputs]);
    if (!this.selections.has(key)) {
      const selection = selectInputs(cache, source, settings.inputs);
      selection.catch(() => this.selections.delete(key));
      this.selections.set(key, selection);
    }
    return this.selections.get(key)!;
  }

  /** Returns the id of the image, or the sizes and times of the host's programs. */
  private identifyPrograms(
    { container }: LaunchSpec,
    { env: { PATH = '' } }: InstallSpec,
    user: User | undefined,
  ): Promise<string> {
    if (container?.kind === 'image') return this.findImageId(container.image, container.alwaysPull);
    const key = `${user?.uid} ${PATH}`;
    return this.programs.getOrInsertComputed(key, async () => {
      const argv = wrapWithUser(['/bin/sh', '-c', PROGRAMS_SCRIPT, 'sh', PATH], user);
      const { status, output } = await runProgram(argv, {
        timeoutSeconds: PROGRAMS_TIMEOUT_SECONDS,
      });
      setTimeout(() => this.programs.delete(key), PROGRAMS_TTL_MS).unref();
      if (status === 0) return output;
      throw new MesozooError(
        'NO_FILE',
        'the programs on its PATH could not be inspected: check that the file system is responding',
      );
    });
  }

  private findImageId(name: string, alwaysPull: boolean): Promise<string> {
    return new Promise((resolve, reject) =>
      this.deps.processes.fetchImage!(
        { name, pull: alwaysPull ? 'always' : 'missing' },
        ({ image, error = `the image ${name} is missing` }) =>
          image === undefined ? reject(new MesozooError('NO_FILE', error)) : resolve(image.id),
      ),
    );
  }

  /** The manifest is committed last, so a result exists only if every step has succeeded. */
  private async install(
    manifest: string,
    { owner, source, user }: InstallRequest,
    spec: InstallSpec,
    inputs: InstallInputs,
    signal: AbortSignal,
  ): Promise<InstallFailure | undefined> {
    const { cache, staging, processes } = this.deps;
    const sandbox = SANDBOX_PREFIX + randomUUID().replaceAll('-', '');
    // The task that has begun the install may be killed, and others may have other sources.
    using pins = cache.pin();
    pins.add(source);
    await using inputsFile = cache.createPartial();
    await using manifestFile = cache.createPartial();
    await using dataFile = cache.createPartial();
    try {
      await writeFile(cache.getPath(inputsFile.name), inputs.manifest);
      await staging.copy({ sandbox, user, manifests: [inputsFile.name], bytes: 0 }, signal);
      const failure = await this.run({ ...spec, sandbox }, signal);
      signal.throwIfAborted();
      if (failure !== undefined) return failure;
      const data = getFileName(owner, randomUUID(), 'data');
      const tree = { directory: staging.getWork(sandbox), sandbox, user };
      const copyBytes = await new Promise<number>((measured) =>
        processes.measureSandboxes([sandbox], (sizes) => measured(sizes.get(sandbox) ?? 0)),
      );
      cache.requireSpace(copyBytes);
      const header = formatHeader({ copyBytes, packs: [data] });
      await runOnTree(cache.directory, tree, 'pack', [manifestFile.name, dataFile.name, header]);
      cache.commit(dataFile.name, data);
      cache.commit(manifestFile.name, manifest);
      return undefined;
    } finally {
      processes.removeSandbox(sandbox);
    }
  }

  /** Resolves when no process of the install is left. */
  private async run(spec: LaunchSpec, signal: AbortSignal): Promise<InstallFailure | undefined> {
    const { processes, timeoutMs, sandboxes } = this.deps;
    const { sandbox } = spec;
    let identity: ProcessIdentity | undefined;
    let stopCause: string | undefined;
    const stop = (cause: string) => {
      stopCause ??= cause;
      if (identity === undefined) processes.abandon?.(sandbox);
      else processes.signal(identity, 'SIGKILL');
    };
    const onAbort = () => stop('was cancelled');
    signal.addEventListener('abort', onAbort);
    using _deadline = setTimeout(
      stop,
      timeoutMs,
      `took more than ${timeoutMs / 1000} s, the agent's --fetch-seconds`,
    );
    // This also repeats a kill, which a fork may have escaped.
    using _guard = setInterval(() => {
      if (stopCause !== undefined || tryRead(() => measureDiskSpace(sandboxes).spareBytes) === 0)
        stop("was stopped, because the agent's disk is nearly full");
    }, DISK_CHECK_MS);
    const launched = await new Promise<ProcessIdentity | LaunchFailure>((done) =>
      processes.launch(spec, done),
    );
    if ('failure' in launched)
      return { ...launched, failure: `its install could not start: ${launched.failure}` };
    identity = launched;
    const ended = new Promise<ProcessEnd>((done) => processes.watch(sandbox, launched, done));
    if (stopCause !== undefined) stop(stopCause);
    const end = await ended;
    signal.removeEventListener('abort', onAbort);
    // An install that a shutdown has signalled may exit with 0, and be incomplete.
    if (end.kind === 'exited' && end.exitCode === 0 && !end.duringShutdown) return undefined;
    return toFailure(end, stopCause, this.readOutput(sandbox));
  }

  private readOutput(sandbox: string): Uint8Array {
    const { processes } = this.deps;
    const streams = (['stdout', 'stderr'] as const).map((stream) => {
      const size = processes.readOutput(sandbox, stream, 0, 0)?.size ?? 0;
      const offset = Math.max(0, size - OUTPUT_BYTES_MAX);
      return processes.readOutput(sandbox, stream, offset, size - offset)?.bytes;
    });
    return Buffer.concat(streams.filter((bytes) => bytes !== undefined));
  }
}

function formatLimits({ cgroupLimits, limits }: InstallSpec): string {
  return JSON.stringify([cgroupLimits, limits]);
}

function toFailure(
  end: ProcessEnd,
  stopCause: string | undefined,
  output: Uint8Array,
): InstallFailure {
  const limitation = end.kind === 'vanished' ? undefined : end.limitation;
  const cause = stopCause ?? (limitation ? `failed: ${limitation.message}` : describeEnd(end));
  const text = Buffer.from(output).toString().trim();
  const isCut = text.length > QUOTED_CHARACTERS_MAX;
  const quoted = (isCut ? `… ${text.slice(-QUOTED_CHARACTERS_MAX)}` : text).toWellFormed();
  return {
    failure: `its install ${cause}${quoted && `: ${quoted.replace(/[\s\p{Cc}]+/gu, ' ')}`}`,
    ...(limitation && { reason: limitation.reason }),
    ...(end.duringShutdown && { duringShutdown: true }),
    output,
  };
}

function describeEnd(end: ProcessEnd): string {
  if (end.kind === 'exited') return `exited with ${end.exitCode}`;
  return end.kind === 'signalled' ? `was killed by ${end.signal}` : 'ended without a result';
}
