/** The bundled framework's link for the scheduler calls that change nothing. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { FrameworkCall } from '#protocol/frameworks/framework-api.ts';
import type { SchedulerLink } from '../../shared/scheduler/scheduler-link.ts';
import type { CallHandler } from '../frameworks/calls/call-handler.ts';
import type { Framework } from '../model/framework.ts';

/** Its calls are not validated, so they must contain the fields that the schema would default. */
export function createQueryLink(calls: CallHandler, framework: Framework): SchedulerLink {
  return {
    call(call, answer = () => undefined) {
      const respond = (reply: unknown) => answer({ ok: true, reply: reply as never });
      const refuse = (error: MesozooError) => answer({ ok: false, error });
      try {
        const format = 'msgpack' as const;
        calls.handle(
          framework,
          call as unknown as FrameworkCall,
          Object.assign(respond, { format }),
          refuse,
        );
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        refuse(error);
      }
    },
    onEvent: () => undefined,
  };
}
