/** What masters tell each other about task requests, on `mz.submissions.all`. */
import {
  anyText,
  bytes,
  createMessageReader,
  flag,
  integer,
  list,
  type MessagesOf,
  nullish,
  optional,
  record,
} from '#protocol/core/checks.ts';

const messages = {
  /**
   * The leader has committed these receipts, of which the first has the index `from`, and has sent
   * the answers to them and to all earlier ones.
   */
  handled: {
    from: integer(),
    digests: list(anyText),
    /** Since 1.4: the receipts before this index are older than `limits.requestDelayMs`. */
    settled: optional(integer()),
    /** Since 1.4: the requests of all receipts so far with one of these digests are that old. */
    settledDigests: optional(list(anyText)),
  },
  /** A standby has `count` copies of this request left after the receipts before `position`. */
  missed: {
    position: integer(),
    count: integer(1),
    digest: anyText,
    subject: anyText,
    reply: optional(anyText),
    messageId: optional(anyText),
    /** By copy. The digest does not cover them. */
    traces: optional(
      list(nullish(record({ traceparent: anyText, tracestate: optional(anyText) }))),
    ),
    payload: bytes,
    isTruncated: flag,
  },
};

export type Messages = MessagesOf<typeof messages>;
export type Message = Messages[keyof Messages];

/** Throws BAD_REQUEST. */
export const readMessage = createMessageReader(messages, {});
