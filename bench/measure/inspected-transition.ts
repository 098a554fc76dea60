/**
 * Measures the cpu time that inspection adds to one statechart transition, including serialization:
 * without the inspection port, with the port but no subscriber, and with a subscriber.
 */

import { Lifecycle } from '#actors/core/lifecycle.ts';
import type { Clock, Transport } from '#actors/ports/actor.ts';
import type { Inspection } from '#actors/ports/inspection.ts';
import { createSubscription } from '#actors/testing/subscription.ts';
import { frameworkMachine } from '#machines/scheduling/framework.ts';
import { encode } from '#protocol/core/codec.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { ProcessInspection } from '#runtime/inspection/process-inspection.ts';
import type { Figure } from '../report.ts';

const TRANSITIONS = 40_000;
/** Transitions per event loop iteration, as in a busy actor. */
const TURN = 50;

type Mode = 'without the port' | 'no subscriber' | 'inspected as a list' | 'inspected in full';

export async function measureInspectedTransition(options: { rounds: number }): Promise<Figure[]> {
  const modes: Mode[] = [
    'without the port',
    'no subscriber',
    'inspected as a list',
    'inspected in full',
  ];
  const times = new Map<Mode, number[]>(modes.map((mode) => [mode, []]));
  for (const mode of modes) await measureTransitionUs(mode);
  for (let round = 0; round < options.rounds; round++)
    for (const mode of modes) times.get(mode)!.push(await measureTransitionUs(mode));
  return modes.map((mode) => ({
    what: `one transition of a chart, ${mode}`,
    values: times.get(mode)!,
    unit: 'µs',
  }));
}

async function measureTransitionUs(mode: Mode): Promise<number> {
  const { inspection, ask } = createInspection(systemClock);
  const lifecycle = new Lifecycle(frameworkMachine, {
    id: 'framework.bench',
    clock: systemClock,
    input: { failoverTimeoutMs: 0 },
    inspection: mode === 'without the port' ? undefined : inspection,
  });
  lifecycle.send({ type: 'SUBSCRIBE_RECEIVED' } as never);
  lifecycle.send({ type: 'SUBSCRIBED' });
  if (mode === 'inspected as a list') ask('list');
  if (mode === 'inspected in full') ask('full');
  const before = process.cpuUsage();
  for (let done = 0; done < TRANSITIONS; done += TURN) {
    for (let each = 0; each < TURN; each += 2) {
      lifecycle.send({ type: 'SUPPRESSED' });
      lifecycle.send({ type: 'REVIVED' });
    }
    await new Promise(setImmediate);
  }
  const { user, system } = process.cpuUsage(before);
  lifecycle.stop();
  (inspection as ProcessInspection).end();
  return (user + system) / TRANSITIONS;
}

/** Creates an inspection port over a transport that discards published messages. */
function createInspection(clock: Clock): { inspection: Inspection; ask: (detail: string) => void } {
  let request: Parameters<Transport['subscribe']>[1] = () => undefined;
  const transport: Transport = {
    inbox: '_INBOX.bench',
    maxPayloadBytes: 1024 * 1024,
    publish: () => undefined,
    serve: () => createSubscription(() => undefined),
    isConnected: () => true,
    onConnection: () => undefined,
    subscribe: (_subject, handler) => {
      request = handler;
      return createSubscription(() => undefined);
    },
  };
  const inspection = new ProcessInspection({
    transport,
    clock,
    defer: setImmediate,
    cluster: 'mz',
    process: 'bench',
    log: createLogger({ level: 'silent', fields: {} }),
  });
  const ask = (detail: string) =>
    request({ subject: 'mz.inspect.start', payload: encode({ detail }, 'json') });
  return { inspection, ask };
}
