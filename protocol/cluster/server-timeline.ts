/** Merges the events of all servers and words them, for the web UI and the command line. */
import { formatDuration } from '../core/format.ts';
import type { ServerEvent, ServerReport } from './server-events.ts';

export interface TimelineEntry extends Omit<ServerEvent, 'server'> {
  readonly servers: readonly string[];
  readonly message: string;
}

/** Servers notice the same failure, and its end, up to this far apart. */
const AGREEMENT_MS = 5_000;
/** A NATS server that accepts a connection this soon has not failed. It may have dropped a slow one. */
const RECONNECT_MS = 200;
const names = new Intl.ListFormat('en-GB');

/** Returns the entries, oldest first. */
export function buildTimeline(reports: readonly ServerReport[]): TimelineEntry[] {
  const events = reports.flatMap((report) => report.events).sort((a, b) => a.atMs - b.atMs);
  const groups: ServerEvent[][] = [];
  for (const event of events) {
    const group = groups.findLast((each) => belongsTo(event, each));
    if (group === undefined) groups.push([event]);
    else group.push(event);
  }
  const disconnections = events.filter(({ kind }) => kind === 'disconnected');
  return groups.map((group) => {
    const { server: _, ...first } = group[0]!;
    const servers = [...new Set(group.map(({ server }) => server))].sort();
    const lacksNats = group.every((event) => disconnections.some((one) => explains(one, event)));
    return { ...first, servers, message: describe(group[0]!, names.format(servers), lacksNats) };
  });
}

const getEndMs = ({ atMs, lastedMs = 0, isOngoing }: ServerEvent): number =>
  isOngoing ? Number.MAX_SAFE_INTEGER : atMs + lastedMs;

/** Whether a later event is another server's record of the same period. */
function belongsTo(event: ServerEvent, group: readonly ServerEvent[]): boolean {
  const first = group[0]!;
  if (event.kind !== first.kind || event.atMs >= getEndMs(first)) return false;
  // Each new leader records a silent coord again.
  if (event.kind === 'silent') return event.server === first.server;
  return (
    event.atMs - first.atMs < AGREEMENT_MS &&
    Math.abs(getEndMs(event) - getEndMs(first)) < AGREEMENT_MS &&
    group.every(({ server }) => server !== event.server)
  );
}

/** Whether the server had no connection for most of its pause. */
function explains(disconnection: ServerEvent, pause: ServerEvent): boolean {
  const overlapMs =
    Math.min(getEndMs(disconnection), getEndMs(pause)) - Math.max(disconnection.atMs, pause.atMs);
  return disconnection.server === pause.server && overlapMs > (getEndMs(pause) - pause.atMs) / 2;
}

function describe(event: ServerEvent, servers: string, lacksNats: boolean): string {
  const { kind, cause, lastedMs, isOngoing } = event;
  const duration = lastedMs === undefined ? '' : ` for ${formatDuration(lastedMs)}`;
  switch (kind) {
    case 'started':
      return `${servers} started`;
    case 'exited':
      return `${servers} exited: ${cause}`;
    case 'elected':
      return `${servers} was elected leader`;
    case 'serving':
      return `${servers} began to serve as the leading master`;
    case 'resigned':
      return `${servers} ceased to serve as the leading master`;
    case 'silent':
      return `${servers} ${isOngoing ? 'does' : 'did'} not answer the leading coord${duration}`;
    case 'disconnected':
      if (lastedMs !== undefined && lastedMs < RECONNECT_MS)
        return `${servers} reconnected to NATS`;
      return `NATS ${isOngoing ? 'is' : 'was'} unreachable${duration} from ${servers}`;
    case 'paused': {
      const reason = lacksNats ? ', because NATS was unreachable' : '';
      return `Writes ${isOngoing ? 'are paused' : 'paused'}${duration} at ${servers}${reason}`;
    }
  }
}
