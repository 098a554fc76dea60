/** Locates the programs that hosts in network namespaces run. */
import { execFileSync } from 'node:child_process';
import { globSync } from 'node:fs';
import { which } from '#supervisor/core/programs.ts';
import { latestNats } from './latest-nats.ts';

export interface NatsProgram {
  readonly path: string;
  readonly version: string;
}

export const natsPrograms = {
  /** The system's nats-server: 2.9 on Debian 12. */
  get debian(): NatsProgram {
    const path = which('nats-server')!;
    const version = /\d+\.\d+\.\d+/.exec(execFileSync(path, ['--version'], { encoding: 'utf8' }));
    return { path, version: version![0] };
  },
  latest: latestNats,
};

/** Returns the path of libfaketime, which skews a process' clock. */
export const findLibfaketime = () => globSync('/usr/lib/*/faketime/libfaketimeMT.so.1')[0]!;
