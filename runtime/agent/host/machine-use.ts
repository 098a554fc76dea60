/** The port MachineUse on Linux. */
import { closeSync, openSync, readSync } from 'node:fs';
import type { MachineUse } from '../../../actors/ports/machine-use.ts';
import type { Nvidia } from './nvidia.ts';

const LISTEN = '0A';
/** Of a UDP socket that is bound, and not connected. */
const CLOSE = '07';
const ROW = /^ *\d+: \w+:(\w{4}) \w+:\w{4} (\w\w) /;

/** Without `nvidia` no GPU is ever busy. */
export function machineUse(nvidia?: Nvidia): MachineUse {
  return {
    listeningPorts,
    busyGpus: (done) => void Promise.resolve(nvidia?.busy() ?? new Map()).then(done),
  };
}

/** From the kernel's tables (proc_net(5)): trying to bind would take a port for a moment, and tell of that one alone. */
function listeningPorts(): Set<number> {
  const ports = new Set<number>();
  for (const table of ['tcp', 'tcp6', 'udp', 'udp6']) {
    const isTcp = table.startsWith('tcp');
    for (const line of linesOf(`/proc/net/${table}`)) {
      const [, port, state] = ROW.exec(line) ?? [];
      if (port === undefined) continue;
      if (state === (isTcp ? LISTEN : CLOSE)) ports.add(Number.parseInt(port, 16));
      // Listeners come first, and a server may have very many connections.
      else if (isTcp) break;
    }
  }
  return ports;
}

function* linesOf(path: string): Generator<string> {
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
