/**
 * The part of the TaskFiles port that gives an attempt its copy of a source, with the result of the
 * source's install. Implemented in runtime/agent/sources/.
 */
import type { LaunchSource } from '#protocol/sources/fields.ts';
import type { LaunchFailure, LaunchSpec } from './processes.ts';

/** What an attempt waits for. Neither is reported if the agent has it already. */
export type SourceStep = 'fetching' | 'installing';

export interface SourceRequest {
  readonly source: LaunchSource;
  /** The attempt's launch. The install gets its account, limits and isolation. */
  readonly spec: LaunchSpec;
  /** `fetchUris` has put files into the sandbox, which stay. */
  readonly hasUris: boolean;
}

export interface Sources {
  /**
   * Fills the work directory of the attempt's sandbox. Only before the launch. `done` is called once,
   * asynchronously. After a failed install, the sandbox's stderr has its output.
   */
  prepare(
    request: SourceRequest,
    onStep: (step: SourceStep) => void,
    done: (failure: LaunchFailure | undefined) => void,
  ): { cancel(): void };
  /** Call when the attempt has ended and its artifacts are stored. */
  release(attemptId: string): void;
}

/** Routes each callback through the actor's mailbox (`input`). */
export function wrapSources(sources: Sources, input: (call: () => void) => void): Sources {
  return {
    prepare: (request, onStep, done) =>
      sources.prepare(
        request,
        (step) => input(() => onStep(step)),
        (failure) => input(() => done(failure)),
      ),
    release: (attemptId) => sources.release(attemptId),
  };
}
