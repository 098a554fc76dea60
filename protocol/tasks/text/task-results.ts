/** Selects the report and labels of an ended task for a message, and marks what is missing. */
import { limits } from '../../core/limits.ts';
import type { Report, TaskResult, TaskView } from '../task-views.ts';

/** The length of a byte order mark, which decoding removes. */
const BYTE_ORDER_MARK_BYTES = 3;

/** A report that was stored without the mark counts as truncated if it fills the limit. */
export function isReportTruncated({ report, reportTruncated }: Report): boolean | undefined {
  if (report === undefined || reportTruncated !== undefined) return reportTruncated;
  return Buffer.byteLength(report) >= limits.reportBytes - BYTE_ORDER_MARK_BYTES;
}

/** The result takes at most 161 KiB as JSON, or 320 KiB for a call. The caller checks who may read it. */
export function toTaskResult({
  request: { labels },
  attempt,
}: Pick<TaskView, 'request' | 'attempt'>): TaskResult {
  const isTooLarge = labels && Buffer.byteLength(JSON.stringify(labels)) > limits.taskRequestBytes;
  return {
    report: attempt?.report,
    reportTruncated: attempt && isReportTruncated(attempt),
    reportAltered: attempt?.reportAltered,
    result: attempt?.result,
    error: attempt?.error,
    labels: isTooLarge ? undefined : labels,
    omitted: isTooLarge ? ['labels'] : undefined,
  };
}
