/** The schedule of faults injected while the servers are under load. */
import { pause } from '#tests/cluster/harness.ts';
import type { Contender } from '../contenders/contender.ts';

const REVIVE_MS = 3000;

interface Fault {
  readonly name: string;
  readonly atSeconds: number;
  readonly lastsSeconds: number;
  inject(contender: Contender, lastsMs: number): Promise<void>;
}

export const faults: readonly Fault[] = [
  { name: 'follower killed', atSeconds: 8, lastsSeconds: REVIVE_MS / 1000, inject: kill(1) },
  { name: 'leader killed', atSeconds: 20, lastsSeconds: REVIVE_MS / 1000, inject: kill(0) },
  { name: 'follower paused', atSeconds: 32, lastsSeconds: 6, inject: stop(1) },
  { name: 'leader paused', atSeconds: 46, lastsSeconds: 6, inject: stop(0) },
];
export const TIMELINE_SECONDS = 60;

export async function injectAll(
  contender: Contender,
  report: (line: string) => void,
): Promise<void> {
  const startMs = performance.now();
  for (const { name, atSeconds, lastsSeconds, inject } of faults) {
    await pause(atSeconds * 1000 - (performance.now() - startMs));
    report(name);
    await inject(contender, lastsSeconds * 1000);
  }
}

/** `behind` selects the server: 0 for the leader, 1 for the next one. */
function kill(behind: number): Fault['inject'] {
  return async (contender, lastsMs) => {
    const server = await serverAfterLeader(contender, behind);
    contender.signal(server, 'SIGKILL');
    await pause(lastsMs);
    contender.restart(server);
  };
}

function stop(behind: number): Fault['inject'] {
  return async (contender, lastsMs) => {
    const server = await serverAfterLeader(contender, behind);
    contender.signal(server, 'SIGSTOP');
    await pause(lastsMs);
    contender.signal(server, 'SIGCONT');
  };
}

async function serverAfterLeader(contender: Contender, behind: number): Promise<number> {
  return ((await contender.leader()) + behind) % contender.servers.length;
}
