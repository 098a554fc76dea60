/** Puts the shop's programs on a host, for the runs without images. */
import { join } from 'node:path';
import { findPostgresDirectory } from '#tests/prerequisites/debian.ts';
import type { LabHost } from '../host.ts';
import { quote, runOk } from '../shell.ts';

/** PostgreSQL's server may only be unpacked on this machine. The other programs are installed. */
export async function install(host: LabHost): Promise<void> {
  const usr = join(findPostgresDirectory()!, '../../../..');
  for (const name of ['lib', 'share']) {
    const [copy, target] = [`/opt/postgresql-${name}`, `/usr/${name}/postgresql`];
    await runOk(`cp -a ${quote(join(usr, name, 'postgresql'))} ${host.path(copy)}`);
    await host.runOk(`mount -t overlay -o lowerdir=${copy}:${target} overlay ${target}`);
  }
}
