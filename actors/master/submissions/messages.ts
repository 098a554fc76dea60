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
    /** The copies that these standbys have forwarded in doubt are late ones. */
    late: optional(list(record({ standby: anyText, digest: anyText }))),
  },
  /** A standby has `count` copies of this request left after the receipts before `position`. */
  missed: {
    position: integer(),
    count: integer(1),
    /**
     * The copies are in doubt, and the outer `position` is unused. If they may have followed their
     * receipts at once, `ageMs` is the time for which the standby has had such receipts.
     */
    doubt: optional(record({ position: integer(), standby: anyText, ageMs: optional(integer()) })),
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
