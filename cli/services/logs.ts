/** Reads and follows the output of a service's instances, line by line. */

import { setMaxListeners } from 'node:events';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatDuration } from '#protocol/core/format.ts';
import { formatEnd } from '#protocol/services/service-alerts.ts';
import type { InstanceEnd, InstanceView, ServiceStatus } from '#protocol/services/service-views.ts';
import { type Context, waitForReader } from '../core/context.ts';
import { exitCodes } from '../core/exit-codes.ts';
import { decodeLines, type Lines, prefixLines } from '../format/line-splitter.ts';
import { followTask } from '../tasks/stream.ts';
import { type Stream, streamMarks } from '../tasks/stream-options.ts';
import { formatMessage } from './format.ts';
import { pollStatus, runUntilInterrupt, send } from './requests.ts';

export interface LogsOptions {
  readonly follow?: boolean;
  readonly instance?: number;
  readonly previous?: boolean;
  readonly tail: number;
}

interface ReadOptions {
  /** Starts at this many lines before the end of each stream; default: at the beginning. */
  readonly tail?: number;
  /** Follows the output until the task ends, or this is aborted. */
  readonly signal?: AbortSignal;
}

const streams = ['stdout', 'stderr'] as const;
/** Each followed instance costs the master three requests per second. */
const INSTANCES_MAX = 32;
const TOO_MANY = `mesozoo: showing ${INSTANCES_MAX} instances; select another with --instance`;

/** Returns the exit code. */
export async function printLogs(
  context: Context,
  name: string,
  options: LogsOptions,
): Promise<number> {
  const { instance: wanted, tail, follow, previous } = options;
  const select = (status: ServiceStatus) => {
    const shown = wanted === undefined ? listIndexes(status).slice(0, INSTANCES_MAX) : [wanted];
    // An instance has no `taskId` until its first task is submitted, and so has no output.
    return status.instances.filter(({ index, taskId }) => taskId && shown.includes(index));
  };
  const print = ({ index, version, taskId }: InstanceView | InstanceEnd, how: ReadOptions) =>
    readLines(context, taskId!, how, (stream, lines) => {
      if (context.json)
        for (const line of decodeLines(lines))
          context.printJson({ index, version, taskId, stream, line }, 'line');
      else
        context.print(prefixLines(`${name}[${index}] v${version} ${streamMarks[stream]} `, lines));
    });

  const first = await send(context, 'service.status', { name });
  if (previous) {
    const ends = selectPrevious(context, first, wanted);
    let isComplete = ends.length > 0;
    for (const end of ends) {
      isComplete = (await print(end, { tail })) && isComplete;
      const ago = formatDuration(Math.max(0, context.connection.ports.clock.wallMs() - end.atMs));
      context.report(
        `${name}[${end.index}] v${end.version} ended ${ago} ago: ${formatMessage(formatEnd(end))}`,
      );
    }
    return isComplete ? exitCodes.ok : exitCodes.failed;
  }
  const existing = select(first);
  if (wanted === undefined && listIndexes(first).length > INSTANCES_MAX) context.report(TOO_MANY);
  if (existing.length === 0) {
    const missing = wanted === undefined ? 'instances' : `instance ${wanted}`;
    const remedy = follow ? 'waiting' : '--previous shows the output of earlier ones';
    context.report(`mesozoo: ${name} has no ${missing}; ${remedy}`);
  }
  if (!follow) {
    let isComplete = existing.length > 0;
    for (const instance of existing) isComplete = (await print(instance, { tail })) && isComplete;
    return isComplete ? exitCodes.ok : exitCodes.failed;
  }
  return runUntilInterrupt(context, undefined, async (signal) => {
    setMaxListeners(0, signal);
    const readers = new Map<string, Promise<unknown>>();
    const errors: unknown[] = [];
    const start = (instance: InstanceView, how: ReadOptions) =>
      readers.set(
        instance.taskId!,
        print(instance, how).catch((error) => errors.push(error)),
      );
    for (const instance of existing) start(instance, { tail, signal });
    for await (const status of pollStatus(context, { name }, signal)) {
      if (errors.length > 0) throw errors[0];
      for (const one of select(status)) if (!readers.has(one.taskId!)) start(one, { signal });
    }
    const results = await Promise.all(readers.values());
    context.report(`mesozoo: ${name} was removed`);
    return results.includes(false) ? exitCodes.failed : exitCodes.ok;
  });
}

/** Returns the most recent ends, by index. Reports if there are none, or too many. */
function selectPrevious(
  context: Context,
  { name, lastEnds = [] }: ServiceStatus,
  wanted?: number,
): InstanceEnd[] {
  const ends = lastEnds.filter(({ index }) => index === (wanted ?? index));
  if (ends.length === 0)
    context.report(
      `mesozoo: no task of ${name}${wanted === undefined ? '' : `[${wanted}]`} has ended yet`,
    );
  if (ends.length > INSTANCES_MAX) context.report(TOO_MANY);
  const recent = ends.sort((a, b) => b.atMs - a.atMs).slice(0, INSTANCES_MAX);
  return recent.sort((a, b) => a.index - b.index);
}

/** Returns false, after reporting why, if the output cannot be read or has a gap. Throws NOT_ALLOWED. */
export async function readLines(
  context: Context,
  taskId: string,
  { tail, signal }: ReadOptions,
  onLines: (stream: Stream, lines: Lines) => void,
): Promise<boolean> {
  let missed: MesozooError | undefined;
  let hasGap = false;
  try {
    await followTask(
      context.connection,
      taskId,
      { streams, tail, signal, untilEnd: signal !== undefined },
      {
        lines: onLines,
        waitForReader: () => waitForReader(context),
        changed: ({ request, number }) => {
          if (request.output)
            context.report(`mesozoo: for output files, see: mesozoo logs ${number}`);
        },
        dropped: (stream, bytes) => {
          hasGap = true;
          onLines(stream, Buffer.from(`mesozoo: ${bytes} bytes were dropped\n`));
        },
        restarted: ({ attempt }) =>
          onLines('stderr', Buffer.from(`mesozoo: started again: attempt ${attempt}\n`)),
        missed: (error) => {
          missed = error;
        },
      },
    );
  } catch (error) {
    if (!(error instanceof MesozooError && ['NO_TASK', 'NO_HISTORY'].includes(error.code)))
      throw error;
    missed = error;
  }
  if (missed)
    context.report(
      `mesozoo: cannot read the output of ${taskId}: ${formatMessage(missed.message)}`,
    );
  return missed === undefined && !hasGap;
}

function listIndexes({ instances }: ServiceStatus): number[] {
  return [...new Set(instances.map(({ index }) => index))];
}
