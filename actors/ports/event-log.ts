/** The port through which a coord or master records what `mz.server.events` reports. */
import type { ServerEvent } from '#protocol/cluster/server-events.ts';

/** By default, an event is about this server, and happens now. */
export type NewEvent = Pick<ServerEvent, 'kind' | 'cause' | 'chart'> &
  Partial<Pick<ServerEvent, 'server' | 'atMs'>>;

/** Nothing here fails, waits for the disk, or calls back. */
export interface EventLog {
  record(event: NewEvent): void;
  /** Records the start of a period, and returns the function that ends it. */
  begin(event: NewEvent): () => void;
}
