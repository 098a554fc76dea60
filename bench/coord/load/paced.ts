/** Sends requests at a fixed rate, so that a slow reply does not delay the next request. */
import type { LoadConnection } from './connection.ts';
import { isSet } from './frames.ts';
import type { Load } from './loads.ts';
import type { RecordReply } from './recorder.ts';
import { generateRequests } from './requests.ts';

/** A connection that is further behind than this has outlasted its session. */
const BACKLOG_SECONDS_MAX = 60;

/** Sends on the connections in turn, until the caller clears the returned timer. */
export function sendAtRate(
  connections: readonly LoadConnection[],
  load: Load,
  perSecond: number,
  replied: RecordReply,
): NodeJS.Timeout {
  const outstandingMax = Math.ceil((BACKLOG_SECONDS_MAX * perSecond) / connections.length);
  for (const [index, connection] of connections.entries()) {
    const generate = generateRequests(load, index);
    /** For each request in flight, in the order of the replies. */
    const areWrites: boolean[] = [];
    const next = () => {
      const template = generate();
      areWrites.push(isSet(template));
      return template;
    };
    connection.startPaced(outstandingMax, next, (nowMs, latencyMs, error) =>
      replied(nowMs, areWrites.shift() ? latencyMs : undefined, error),
    );
  }
  const startMs = performance.now();
  let sent = 0;
  return setInterval(() => {
    const due = ((performance.now() - startMs) * perSecond) / 1000;
    for (; sent < due; sent++) connections[sent % connections.length]!.send(1);
  }, 1);
}
