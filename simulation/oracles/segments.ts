/** Decodes the segments of calls that the quorum commits. */
import { type DecodedCalls, decodeCalls } from '#actors/framework/tasks/model/call-codec.ts';
import { Seal } from '#actors/shared/auth/seal.ts';
import type { ZnodeOperation } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SYSTEM_DIGEST } from '../core/secret.ts';

const seal = new Seal(SYSTEM_DIGEST);
/** Several oracles read each segment, right after one another. */
const recent = new Map<string, DecodedCalls>();
const RECENT_MAX = 100;

export function isSegmentPath(path: string): boolean {
  return path.startsWith(`${treePaths.calls}/`);
}

/** Returns undefined unless the operation creates a segment. */
export function readSegment(operation: ZnodeOperation): DecodedCalls | undefined {
  if (operation.kind !== 'create' || !isSegmentPath(operation.path)) return undefined;
  const data = Buffer.from(operation.data!);
  if (recent.size > RECENT_MAX) recent.clear();
  return recent.getOrInsertComputed(data.toString('latin1'), () => decodeCalls(data, seal));
}
