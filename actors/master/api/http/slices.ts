/** Long answers over HTTP are made in slices (docs/decisions/0043). */
import type { Steps } from '../../../../protocol/mesos/codec/long-messages.ts';
import { SlicedWork } from '../../../core/sliced-work.ts';
import type { HttpAnswer } from '../../../ports/actor.ts';
import { textAnswer } from '../../../shared/http/answers.ts';

export class Slices extends SlicedWork {
  /** `key` says all that the result depends on. Calls `done` later, or `refuse` with 503 at once. */
  make<Result>(
    key: string,
    steps: Steps<Result>,
    done: (result: Result) => void,
    refuse: (answer: HttpAnswer) => void,
  ): void {
    if (!this.add(key, steps, done))
      refuse(textAnswer(503, 'Too many requests wait for an answer: ask again later'));
  }
}
