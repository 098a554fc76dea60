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
  handled: { from: integer(), digests: list(anyText) },
  /**
   * Only a standby of release 1.1 sends this. It counts from the marker's receipt, and might repeat
   * requests if the leader wrote none. It repeats a probe until it has that receipt.
   */
  marker: { id: anyText, isProbe: flag },
  /** A standby has `count` copies of this request left after the receipts before `position`. */
  missed: {
    position: integer(),
    count: integer(1),
    /** Missing in release 1.1, whose count is an estimate. The leader then ignores the message. */
    isOverdue: optional(flag),
    /** Tells a leader of release 1.1 that the originals will not arrive. */
    isCertain: flag,
    digest: anyText,
    subject: anyText,
    reply: optional(anyText),
    messageId: optional(anyText),
    /** By copy. The digest does not cover them, because that of release 1.1 does not. */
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
