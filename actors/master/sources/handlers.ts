/** The handlers of the endpoints `mz.source.*`. */
import type { EndpointHandlers, EndpointsIn } from '#actors/shared/scheduler/handlers.ts';
import { MesozooError } from '#protocol/core/errors.ts';

export function createSourceHandlers(): EndpointHandlers<
  EndpointsIn<'source'> | 'agent.request.source'
> {
  const refuse = (): never => {
    throw new MesozooError('NO_SOURCE', 'this master stores no sources');
  };
  return {
    'source.create': refuse,
    'source.missing': refuse,
    'source.put': refuse,
    'source.commit': refuse,
    'agent.request.source': refuse,
  };
}
