/** What masters tell each other about task requests, on `mz.submissions.all`. */
import {
  anyText,
  bytes,
  createMessageReader,
  flag,
  integer,
  list,
  type MessagesOf,
  optional,
} from '../../../protocol/core/checks.ts';

const messages = {
  /** Retained and handled like a request, in its place among the requests. */
  marker: { id: anyText, isLeaders: flag, isProbe: flag },
  /**
   * The leader has committed these receipts, of which the first has the index `from`, and has sent
   * the answers to them and to all earlier ones.
   */
  handled: { from: integer(), digests: list(anyText) },
  /** A standby has `count` copies of this request left after the receipts before `position`. */
  missed: {
    position: integer(),
    count: integer(1),
    /** The leader was not listening, so the originals will not arrive. */
    isCertain: flag,
    digest: anyText,
    subject: anyText,
    reply: optional(anyText),
    messageId: optional(anyText),
    payload: bytes,
    isTruncated: flag,
  },
};

export type Messages = MessagesOf<typeof messages>;
export type Message = Messages[keyof Messages];

/** Throws BAD_REQUEST. */
export const readMessage = createMessageReader(messages, {});
