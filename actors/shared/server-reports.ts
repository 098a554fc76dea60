/** Broadcasts `mz.server.events`, and collects the replies of coords, masters and supervisors. */
import {
  isServerEvent,
  isServerReport,
  type ServerReport,
} from '#protocol/cluster/server-events.ts';
import { parseChecked } from '#protocol/core/checks.ts';
import { encode } from '#protocol/core/codec.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { Ports } from '../ports/actor.ts';

export const GATHER_MS = 1_000;
/** Even after all expected servers have replied, a new one gets this long. */
const GATHER_MS_MIN = 100;

/**
 * The number of servers is unknown, so this takes `GATHER_MS`, unless all the servers that are
 * named in `expected` reply sooner. A server of release 1.5 does not reply.
 */
export function gatherServerReports(
  { transport, clock, random }: Pick<Ports, 'transport' | 'clock' | 'random'>,
  { subjects, expected }: { subjects: Subjects; expected?: readonly string[] | undefined },
  done: (reports: readonly ServerReport[]) => void,
): void {
  const inbox = `${transport.inbox}.events-${Buffer.from(random.bytes(6)).toString('hex')}`;
  const reports = new Map<string, ServerReport>();
  let mayEndEarly = false;
  const finish = () => {
    for (const timer of timers) timer.cancel();
    subscription.unsubscribe();
    done([...reports.values()]);
  };
  const finishIfComplete = () => {
    const answered = new Set(reports.values().map(({ server }) => server));
    if (mayEndEarly && expected?.every((server) => answered.has(server))) finish();
  };
  const timers = [
    clock.after(GATHER_MS, finish),
    clock.after(GATHER_MS_MIN, () => {
      mayEndEarly = true;
      finishIfComplete();
    }),
  ];
  const subscription = transport.subscribe(inbox, ({ payload }) => {
    const report = parseChecked(new TextDecoder().decode(payload), isServerReport);
    if (report === undefined) return;
    const events = report.events.filter((event) => isServerEvent(event));
    reports.set(`${report.server} ${report.process}`, { ...report, events });
    finishIfComplete();
  });
  transport.publish(subjects.serverEvents(), encode({}, 'json'), { reply: inbox });
}
