/** Bounds the requests that keep bytes for as long as their clients like. */
import { limits } from '../../../protocol/core/limits.ts';
import type { HttpAnswer } from '../../ports/actor.ts';
import { textAnswer } from '../../shared/http/answers.ts';

/** What may wait for one reader before its source is paused. */
export const WINDOW_BYTES = 128 * 1024;

export class StreamSlots {
  private readonly taken = new Set<object>();

  /** Where it is, that has been answered. */
  isFull(reply: (answer: HttpAnswer) => void): boolean {
    if (this.taken.size < limits.streamsPerAgent) return false;
    reply(textAnswer(503, `This agent serves ${this.taken.size} streams already: try again later`));
    return true;
  }

  /** The function gives it back, however often it is called. */
  take(): () => void {
    const release = () => void this.taken.delete(release);
    this.taken.add(release);
    return release;
  }
}
