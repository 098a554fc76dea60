/** What a leader says of itself over NATS: to all when it has recovered, and to an agent that asks. */

import { readLeading } from '../../../../protocol/agents/orders.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { Ports, Subscription } from '../../../ports/actor.ts';
import type { SeenMaster } from './contract.ts';

export function hearLeaders(
  { transport, log }: Pick<Ports, 'transport' | 'log'>,
  subject: string,
  leaderSeen: (master: SeenMaster) => void,
): Subscription {
  return transport.subscribe(subject, ({ payload, status }) => {
    if (status !== undefined) return;
    try {
      const { masterId, epoch, hostname, spreadMs } = readLeading(payload);
      leaderSeen({ masterId, epoch, hostname, ...(spreadMs !== undefined && { spreadMs }) });
    } catch (error) {
      if (!(error instanceof MesozooError) || error.code !== 'BAD_REQUEST') throw error;
      log.warn('what names no leader was ignored', { message: error.message });
    }
  });
}
