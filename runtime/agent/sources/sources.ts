/**
 * Implements the Sources port (docs/design/agents.md#sources). Its files are in `.sources` among
 * the sandboxes, from where a copy can be renamed into one.
 */
import { join } from 'node:path';
import type { LaunchFailure } from '#actors/ports/processes.ts';
import type { SourceRequest, SourceStep, Sources } from '#actors/ports/sources.ts';
import type { Transfer } from '#actors/ports/task-files.ts';
import type { AccountId } from '#protocol/auth/accounts.ts';
import type { LaunchSource } from '#protocol/sources/fields.ts';
import { succeeds } from '../../basics/try-read.ts';
import { closeDirectory } from '../../storage/traversable.ts';
import { toFileError } from '../file-readers/file-errors.ts';
import type { User } from '../host/users.ts';
import { SourceCache } from './cache.ts';
import { Copies } from './copies.ts';
import { getSourceManifest, type ObjectRequester, SourceFetch } from './fetch.ts';
import { Installer, type InstallProcesses } from './installer.ts';
import { SharedWork, untilAborted } from './shared-work.ts';
import { Staging, type StagingOptions } from './staging.ts';

/** The share of the cache's size that the copies of ended attempts may take besides. */
const ENDED_COPIES_SHARE = 0.1;

export interface SourcesOptions extends StagingOptions {
  readonly processes: InstallProcesses;
  readonly requestObjects: ObjectRequester;
  /** Resolves with undefined for the agent's own account. */
  readonly resolveUser: (account: AccountId | undefined) => Promise<User | undefined>;
  readonly cacheBytes: number;
  readonly installTimeoutMs: number;
}

export class LocalSources implements Sources {
  private readonly options: SourcesOptions;
  private readonly cache: SourceCache;
  private readonly staging: Staging;
  private readonly installer: Installer;
  private readonly copies: Copies;
  private readonly fetches = new SharedWork<void>();
  private readonly closing = new AbortController();

  constructor(options: SourcesOptions) {
    const { sandboxes, processes, cacheBytes } = options;
    const root = join(sandboxes, '.sources');
    // The agent must start on a full disk too.
    succeeds(() => closeDirectory(root));
    this.options = options;
    const cache = new SourceCache(join(root, 'cache'), cacheBytes);
    const staging = new Staging(root, cache, options);
    this.cache = cache;
    this.staging = staging;
    const timeoutMs = options.installTimeoutMs;
    this.installer = new Installer({ processes, cache, staging, sandboxes, timeoutMs });
    this.copies = new Copies({
      directory: join(root, 'copies'),
      cache,
      bytesMax: cacheBytes * ENDED_COPIES_SHARE,
      getWork: (sandbox) => staging.getWork(sandbox),
    });
  }

  /** Call first, with the attempts that the agent has recovered. */
  open(attemptIds: readonly string[]): void {
    this.copies.adopt(attemptIds);
    this.installer.removeAbandoned();
  }

  prepare(
    request: SourceRequest,
    onStep: (step: SourceStep) => void,
    done: (failure: LaunchFailure | undefined) => void,
  ): Transfer {
    const control = new AbortController();
    const signal = AbortSignal.any([control.signal, this.closing.signal]);
    void untilAborted(this.fill(request, onStep, signal), signal)
      .catch(() => ({ failure: 'it was cancelled' }))
      .then((failure) => this.closing.signal.aborted || done(failure));
    return { cancel: () => control.abort() };
  }

  release(attemptId: string): void {
    this.copies.end(attemptId);
    this.copies.collect();
  }

  /** Called periodically, with the bytes that the disk lacks. */
  collect(missingBytes: number): void {
    this.copies.collect(missingBytes > 0);
    this.cache.evict(missingBytes);
  }

  /** Kills the installs. */
  close(): void {
    this.closing.abort();
  }

  private async fill(
    { source, spec, hasUris }: SourceRequest,
    onStep: (step: SourceStep) => void,
    signal: AbortSignal,
  ): Promise<LaunchFailure | undefined> {
    const { sandbox } = spec;
    const { owner, install: settings, directory } = source;
    using pins = this.cache.pin();
    const manifest = getSourceManifest(source);
    const manifests = [manifest];
    pins.add(manifest);
    let context = 'its source cannot be fetched';
    try {
      const user = await this.options.resolveUser(spec.user);
      await this.fetch(source, onStep, signal);
      if (settings !== undefined) {
        context = 'its install cannot be prepared';
        const request = { owner, settings, source: manifest, task: spec, user, pins, onStep };
        const result = await this.installer.provide(request, signal);
        if (typeof result !== 'string') {
          const { output, ...failure } = result;
          if (output !== undefined) succeeds(() => this.staging.writeError(sandbox, output));
          return failure;
        }
        manifests.push(result);
      }
      context = 'its source cannot be copied';
      const bytes = manifests.reduce((sum, one) => sum + this.cache.readHeader(one)!.copyBytes, 0);
      await this.staging.copy({ sandbox, user, manifests, bytes, directory, hasUris }, signal);
      this.copies.add(sandbox, { user, manifests, bytes });
      return undefined;
    } catch (error) {
      const failure = `${context}: ${toFileError(error).message}`;
      return { failure, reason: 'REASON_CONTAINER_LAUNCH_FAILED' };
    } finally {
      this.cache.evict();
    }
  }

  private async fetch(
    source: LaunchSource,
    onStep: (step: SourceStep) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const { cache, options } = this;
    const manifest = getSourceManifest(source);
    while (!cache.use(manifest)) {
      onStep('fetching');
      await this.fetches.join(manifest, signal, (abandoned) =>
        new SourceFetch(cache, source, options.requestObjects, abandoned).run(),
      );
    }
  }
}
