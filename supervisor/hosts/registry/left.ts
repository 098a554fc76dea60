/** What stays of a machine that has left: what its tasks have written. Keys and the cluster's secrets do not. */
import { rmSync } from 'node:fs';
import { removeUnit } from '../../boot/at-boot.ts';
import type { DataDirectory } from '../../config/data-directory.ts';
import { removeContext } from '../context.ts';
import { readEnrolment, writeEnrolment } from '../join/enrolment.ts';

/** When nothing runs any more. */
export async function markLeft(data: DataDirectory): Promise<void> {
  const enrolment = readEnrolment(data);
  if (enrolment === undefined) return;
  writeEnrolment(data, { ...enrolment, machineSecret: undefined, hasLeft: true });
  for (const name of ['secrets.json', 'nats', 'tls'])
    rmSync(data.of(name), { recursive: true, force: true });
  await removeContext(enrolment);
  removeUnit(data);
}
