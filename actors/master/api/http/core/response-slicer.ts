/** Builds large HTTP responses in time slices (docs/design/masters.md#state-responses). */

import { TimeSlicer } from '#actors/core/time-slicer.ts';
import type { HttpResponse } from '#actors/ports/actor.ts';
import { textResponse } from '#actors/shared/http/responses.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';

export class ResponseSlicer extends TimeSlicer {
  /**
   * Requests with the same `key` may share a result, so it must cover all inputs. Calls `done`
   * later, or `refuse` with 503 immediately.
   */
  make<Result>(
    key: string,
    steps: Steps<Result>,
    done: (result: Result) => void,
    refuse: (answer: HttpResponse) => void,
  ): void {
    if (!this.add(key, steps, done))
      refuse(textResponse(503, 'Too many requests are pending: retry later'));
  }
}
