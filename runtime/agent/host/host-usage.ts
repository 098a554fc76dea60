/** Implements the HostUsage port on Linux. */
import { closeSync, openSync, readSync } from 'node:fs';
import type { HostUsage } from '#actors/ports/host-usage.ts';
import type { Nvidia } from './nvidia.ts';

const LISTEN = '0A';
/** The state of a bound, unconnected UDP socket. */
const CLOSE = '07';
const ROW = /^ *\d+: \w+:(\w{4}) \w+:\w{4} (\w\w) /;

/** Without `nvidia`, no GPU is reported as busy. */
export function createHostUsage(nvidia?: Nvidia): HostUsage {
  return {
    listeningPorts: readListeningPorts,
    busyGpus: (done) => void Promise.resolve(nvidia?.busy() ?? new Map()).then(done),
  };
}

/**
 * Reads the kernel's socket tables (proc_net(5)). A trial bind would briefly occupy a port, and
 * test only that one.
 */
function readListeningPorts(): Set<number> {
  const ports = new Set<number>();
  for (const table of ['tcp', 'tcp6', 'udp', 'udp6']) {
    const isTcp = table.startsWith('tcp');
    for (const line of readLines(`/proc/net/${table}`)) {
      const [, port, state] = ROW.exec(line) ?? [];
      if (port === undefined) continue;
      if (state === (isTcp ? LISTEN : CLOSE)) ports.add(Number.parseInt(port, 16));
      // Listening sockets come first; skip the possibly very many connections.
      else if (isTcp) break;
    }
  }
  return ports;
}

function* readLines(path: string): Generator<string> {
  let descriptor: number;
  try {
    descriptor = openSync(path, 'r');
  } catch {
    // A kernel without IPv6 has no such table.
    return;
  }
  try {
    const bytes = Buffer.alloc(4096);
    let rest = '';
    for (let count = readSync(descriptor, bytes); count > 0; count = readSync(descriptor, bytes)) {
      const lines = (rest + bytes.toString('latin1', 0, count)).split('\n');
      rest = lines.pop()!;
      yield* lines;
    }
  } finally {
    closeSync(descriptor);
  }
}
