/** Finds the nats-server that a host runs, which may be older than the installed one. */
import { findChildren } from '../children/orphans.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { type NatsServer, probeNatsServer } from './nats-server.ts';

export function findRunningNatsServer(data: DataDirectory): NatsServer | undefined {
  const running = findChildren(data).find(({ name }) => name === 'nats');
  return running && probeNatsServer(`/proc/${running.pid}/exe`);
}
