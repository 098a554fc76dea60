/**
 * The in-process link between the leading master and a bundled framework. Calls run synchronously.
 * Events are queued until `flush`, so neither side is ever re-entered.
 */

import { MesozooError } from '../../../protocol/core/errors.ts';
import type { FrameworkCall } from '../../../protocol/frameworks/framework-api.ts';
import type { FrameworkEvent } from '../../../protocol/frameworks/framework-events.ts';
import type {
  CallBody,
  CallBodyFor,
  CallResult,
  SchedulerLink,
} from '../../shared/scheduler/scheduler-link.ts';
import type { CallHandler } from '../frameworks/calls/call-handler.ts';
import type { EventStream } from '../model/event-stream.ts';
import type { Framework } from '../model/framework.ts';

export class BundledLink implements SchedulerLink, EventStream {
  readonly id = 'bundled';
  /** Set when the framework subscribes. */
  framework: Framework | undefined;
  private readonly calls: CallHandler;
  private events: FrameworkEvent[] = [];
  private handler: (event: FrameworkEvent) => void = () => undefined;

  constructor(calls: CallHandler) {
    this.calls = calls;
  }

  call<Type extends CallBody['type']>(
    call: CallBodyFor<Type>,
    answer: (result: CallResult<Type>) => void = () => undefined,
  ): void {
    const refuse = (error: MesozooError) => answer({ ok: false, error });
    if (this.framework === undefined) {
      refuse(new MesozooError('NOT_SUBSCRIBED'));
      return;
    }
    try {
      // Calls of a bundled framework are trusted, and already contain the fields that the schema
      // would default.
      this.calls.handle(
        this.framework,
        call as unknown as FrameworkCall,
        Object.assign((reply: unknown) => answer({ ok: true, reply: reply as never }), {
          format: 'msgpack' as const,
        }),
        refuse,
      );
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      refuse(error);
    }
  }

  onEvent(handler: (event: FrameworkEvent) => void): void {
    this.handler = handler;
  }

  deliver(event: FrameworkEvent): void {
    this.events.push(event);
  }

  /** Delivers the queued events, including those that they cause. Returns false if some remain. */
  flush(isOutOfTime = () => false): boolean {
    // A new leader queues one event per task; removing them with `shift` would take minutes.
    for (let events = this.events; events.length > 0; events = this.events) {
      this.events = [];
      for (const [at, event] of events.entries()) {
        if (isOutOfTime()) {
          this.events = events.slice(at).concat(this.events);
          return false;
        }
        this.handler(event);
      }
    }
    return true;
  }

  markAlive(): void {
    // A bundled framework is alive as long as this process is.
  }

  isDuplicate(): boolean {
    return false;
  }

  tick(): boolean {
    return true;
  }

  end(): void {
    this.events = [];
  }
}
