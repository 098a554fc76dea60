/**
 * The local cluster as `mesozoo coord` sees it. The command writes the desired coords to
 * `coords.json`; the supervisor starts and stops them, and records the result in `processes.json`.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import { lockDirectory } from '#runtime/storage/directory-lock.ts';
import type { CoordsRecord, DataDirectory } from '../config/data-directory.ts';
import { getMemberPorts } from '../config/member-ports.ts';
import { readZooCfgFile } from '../config/zoo-cfg-file.ts';
import { isAlive } from '../core/process-identity.ts';

export interface LocalCluster {
  readonly data: DataDirectory;
  readonly natsUrl: string;
  /** Returns the port on which a coord serves ZooKeeper clients. */
  clientPort(coord: number): number;
}

/**
 * Returns undefined if no supervisor is running in the data directory. Throws WRONG_DATA_DIRECTORY.
 */
export function findLocalCluster(data: DataDirectory): LocalCluster | undefined {
  const { supervisor, natsUrl, portOffset = 0, zooCfg } = data.readProcesses();
  if (supervisor === undefined || natsUrl === undefined || !isAlive(supervisor)) return undefined;
  return {
    data,
    natsUrl,
    clientPort(coord) {
      const file = zooCfg === undefined ? undefined : readZooCfgFile(zooCfg);
      return getMemberPorts(coord, portOffset, file).client;
    },
  };
}

/** Serializes changes to the local coords. Throws RECONFIG_IN_PROGRESS. */
export async function lockCoords(data: DataDirectory): Promise<() => void> {
  try {
    return await lockDirectory(data.resolve('logs'));
  } catch (cause) {
    if (!(cause instanceof MesozooError)) throw cause;
    throw new MesozooError(
      'RECONFIG_IN_PROGRESS',
      `another "mesozoo coord" is changing the coords of ${data.path}: wait until it has finished`,
      { cause },
    );
  }
}

/**
 * Returns the record with a joining coord: the one from an interrupted command, or else the next
 * number. Throws BAD_REQUEST.
 */
export function withJoiningCoord(
  record: CoordsRecord,
): CoordsRecord & { readonly joining: number } {
  const { joining, present, lastNumber } = record;
  if (joining !== undefined && present.includes(joining)) return { ...record, joining };
  const next = lastNumber + 1;
  if (next > COORD_MAX)
    throw new MesozooError(
      'BAD_REQUEST',
      `cannot add a coord: all numbers up to ${COORD_MAX} have been used`,
    );
  return { present: [...present, next], lastNumber: next, joining: next };
}

export function withoutCoord(record: CoordsRecord, coord: number): CoordsRecord {
  const { joining, ...rest } = record;
  const present = record.present.filter((each) => each !== coord);
  return { ...rest, present, ...(joining !== undefined && joining !== coord && { joining }) };
}

export function withJoinCompleted({ present, lastNumber }: CoordsRecord): CoordsRecord {
  return { present, lastNumber };
}

export function isRunning(data: DataDirectory, coord: number): boolean {
  return data
    .readProcesses()
    .children.some((child) => child.name === `coord-${coord}` && isAlive(child));
}

const COORD_MAX = 255;
