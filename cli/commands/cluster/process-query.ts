/** Sends `mz.log.level`, to which each coord, master and agent replies even without a quorum. */
import type { LogLevelReply, LogLevelRequest } from '#protocol/cluster/log-api.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { type ErrorBody, MesozooError } from '#protocol/core/errors.ts';
import { ANY_HOST, hostWritableInbox } from '#protocol/nats/subjects.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

const FIRST_REPLY_MS = 5000;
/** The number of responders is unknown, so collecting stops after this long without a reply. */
const NEXT_REPLY_MS = 500;

export interface ProcessReply extends LogLevelReply {
  /** How far the process's clock is at least ahead of this host's; negative if it is behind. */
  readonly clockOffsetMs: number;
}

/** Stops collecting early when `until` settles. Rejects with MesozooError, such as NOT_ALLOWED. */
export function queryProcesses(
  { ports, subjects }: Connection,
  request: Partial<LogLevelRequest>,
  until?: Promise<unknown>,
): Promise<ProcessReply[]> {
  const { transport, clock } = ports;
  const reply = `${hostWritableInbox(transport.inbox, ANY_HOST)}.log.level`;
  const replies: ProcessReply[] = [];
  const sentAtMs = clock.wallMs();
  return new Promise((resolve, reject) => {
    const end = () => {
      timer.cancel();
      subscription.unsubscribe();
      resolve(replies.sort((a, b) => a.process.localeCompare(b.process)));
    };
    let timer = clock.after(FIRST_REPLY_MS, end);
    const subscription = transport.subscribe(reply, ({ payload, status }) => {
      const answer = status === undefined ? decodeReply(payload) : undefined;
      if (answer?.error) reject(MesozooError.fromBody(answer.error));
      else if (typeof answer?.process === 'string') {
        const nearestMs = Math.min(Math.max(answer.wallMs, sentAtMs), clock.wallMs());
        replies.push({ ...answer, clockOffsetMs: answer.wallMs - nearestMs });
      }
      timer.cancel();
      timer = clock.after(NEXT_REPLY_MS, end);
    });
    transport.publish(subjects.logLevel(), encode(request, 'json'), { reply });
    until?.then(end, end);
  });
}

/** Any joined host may reply, so a malformed reply must not end the command. */
function decodeReply(payload: Uint8Array) {
  return tryRead(
    () => decode(payload).value as unknown as LogLevelReply & { readonly error?: ErrorBody },
  );
}

export function formatLogFailure({ process, writeError, droppedLines }: LogLevelReply): string {
  return `${process} cannot write its log (${writeError}; lines dropped: ${droppedLines}): check the disk of its logs`;
}
