/** Reads the reports of a worker, which runs a user's code, and splits them to fit into messages. */

import { record, refine, unpackChecked } from '../../core/checks.ts';
import { limits } from '../../core/limits.ts';
import {
  type CallResult,
  type CallUpdate,
  type Printed,
  type WorkerReport,
  workerReportFields,
} from './worker-messages.ts';

/** The field names and numbers of a result, an update or a state. */
const OVERHEAD_BYTES = 300;
const NUMBER_BYTES_MAX = 9;

/** An upper bound for the size in MessagePack. */
export function measureEntry(entry: CallUpdate & Partial<CallResult>): number {
  const { result, progress, stdout, stderr, error } = entry;
  const observed = measure(progress) + measure(stdout?.tail) + measure(stderr?.tail);
  const failure = error ? measure(error.name) + measure(error.message) + measure(error.stack) : 0;
  return OVERHEAD_BYTES + measure(result) + observed + failure;
}

function measure(text: string | undefined): number {
  return text === undefined ? 0 : Buffer.byteLength(text);
}

/** Returns at least one part, each of at most `limits.pageBytes`. */
export function splitReport(report: WorkerReport): WorkerReport[] {
  const { state, results, updates, isEnded, end } = report;
  type Part = WorkerReport & { results: CallResult[]; updates: CallUpdate[] };
  const parts: Part[] = [{ ...(state && { state }), results: [], updates: [] }];
  let bytes = OVERHEAD_BYTES + measure(state?.declaration);
  const findRoom = (entry: CallUpdate) => {
    const entryBytes = measureEntry(entry);
    bytes += entryBytes;
    if (bytes > limits.pageBytes) {
      parts.push({ results: [], updates: [] });
      bytes = OVERHEAD_BYTES + entryBytes;
    }
    return parts.at(-1)!;
  };
  for (const result of results) findRoom(result).results.push(result);
  for (const update of updates) findRoom(update).updates.push(update);
  if (end !== undefined) {
    const endBytes = NUMBER_BYTES_MAX * (end.journal?.timedOut?.length ?? 0);
    if (bytes + endBytes > limits.pageBytes) parts.push({ results: [], updates: [] });
    Object.assign(parts.at(-1)!, { end });
  }
  if (isEnded) Object.assign(parts.at(-1)!, { isEnded });
  return parts;
}

// The checks of the fields count characters, each of which may take three bytes.
const fitting = refine(
  record(workerReportFields),
  ({ state, results }) =>
    measure(state?.declaration) <= limits.workerDeclarationBytes &&
    results.every((result) => OVERHEAD_BYTES + measureEntry(result) <= limits.pageBytes),
);

/**
 * Returns undefined for an invalid report. The result has only the fields that a worker may set:
 * others could be of any size and depth.
 */
export function readWorkerReport(payload: Uint8Array): WorkerReport | undefined {
  const report = unpackChecked(payload, fitting);
  if (report === undefined) return undefined;
  const results = report.results.map(copyResult);
  const updates = report.updates.map((update) => copyObserved(update, {}));
  if (report.state === undefined) return { results, updates };
  const { epoch, received, isStopping, declaration } = report.state;
  const state = {
    epoch,
    received,
    ...(isStopping && { isStopping }),
    ...(declaration !== undefined && { declaration }),
  };
  return { state, results, updates };
}

type Writable<Value> = { -readonly [Field in keyof Value]: Value[Field] };

function copyResult(reported: CallResult): CallResult {
  const { outcome, startedAtMs, durationMs, result, error, isPermanent, retryAfterMs } = reported;
  const copy: Writable<CallResult> = copyObserved(reported, { outcome, startedAtMs, durationMs });
  if (result !== undefined) copy.result = result;
  if (error) copy.error = { name: error.name, message: error.message, stack: error.stack };
  if (isPermanent) copy.isPermanent = true;
  if (retryAfterMs !== undefined) copy.retryAfterMs = retryAfterMs;
  return copy;
}

function copyObserved<Target extends object>(from: CallUpdate, to: Target): Target & CallUpdate {
  const copy = to as Target & Writable<CallUpdate>;
  copy.sequence = from.sequence;
  if (from.progress !== undefined) copy.progress = from.progress;
  if (from.stdout) copy.stdout = copyPrinted(from.stdout);
  if (from.stderr) copy.stderr = copyPrinted(from.stderr);
  return copy;
}

function copyPrinted({ tail, bytes }: Printed): Printed {
  return { tail, bytes };
}
