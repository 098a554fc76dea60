/** Disk faults: a coord's disk is wiped while the coord is down, or fills up. */

import { MesozooError } from '#protocol/core/errors.ts';
import { toExitCode } from '#runtime/process/exit-codes.ts';
import { type ContainerCluster, coords } from '../compose/cluster.ts';
import { exitCodes, exitsWith, type Fault, type InjectedFault } from './fault.ts';

const DOWN_MS = 2000;
const FULL_MS = 4000;
/** The coord that has a small volume in tests/chaos/compose.yml. */
const SMALL_DISK = 'coord-3';
const FILLER = `/data/${SMALL_DISK}/filler`;
/** Covers several failed starts, because Docker keeps restarting the coord. */
const LOG_LINES = 200;
const exitDiskFull = toExitCode(new MesozooError('DISK_FULL', ''));

async function wipeDisk(cluster: ContainerCluster, victim: string): Promise<InjectedFault> {
  const service = cluster.service(victim);
  await service.stop();
  await cluster.service('disks').run(`find /data/${victim} -mindepth 1 -delete`);
  return {
    victims: [victim],
    durationMs: DOWN_MS,
    heal: () => service.start(),
    explainsExit: exitsWith(exitCodes.well),
  };
}

async function fillDisk(cluster: ContainerCluster): Promise<InjectedFault> {
  const service = cluster.service(SMALL_DISK);
  // dd is expected to fail when the disk is full.
  await cluster.service('disks').run(`dd if=/dev/zero of=${FILLER} bs=64k 2>/dev/null || true`);
  const before = cluster.exits.length;
  const hasExited = () =>
    cluster.exits
      .slice(before)
      .some(({ service: name, exitCode }) => name === SMALL_DISK && exitCode === exitDiskFull);
  return {
    victims: [SMALL_DISK],
    durationMs: FULL_MS,
    // The coord preallocates its log, so it does not fail immediately.
    hasTakenEffect: hasExited,
    async heal() {
      await cluster.service('disks').run(`rm ${FILLER}`);
      // Docker restarts the coord by itself, but with a growing backoff.
      await service.skipRestartBackoff();
    },
    explainsExit: exitsWith(exitDiskFull),
    async check() {
      const violations: string[] = [];
      if (!hasExited()) violations.push(`${SMALL_DISK} did not exit with code ${exitDiskFull}`);
      if (!(await service.log(LOG_LINES)).includes('"code":"DISK_FULL"'))
        violations.push(`${SMALL_DISK} did not log that its disk is full`);
      return violations;
    },
  };
}

export const diskFaults: readonly Fault[] = [
  {
    name: 'coord-wiped',
    description: "a coord's volume is wiped",
    inject: (cluster, random) => wipeDisk(cluster, random.pick(coords)),
  },
  {
    name: 'disk-full',
    description: "a coord's disk is full",
    inject: (cluster) => fillDisk(cluster),
  },
];
