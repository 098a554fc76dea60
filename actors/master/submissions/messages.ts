/** What masters tell each other about task requests, on `mz.submissions.all`. */
import {
  anyText,
  createMessageReader,
  flag,
  integer,
  list,
  type MessagesOf,
} from '../../../protocol/core/checks.ts';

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
  /** Only a standby of release 1.1 sends this. The leader ignores it: its count is an estimate. */
  missed: {},
};

export type Messages = MessagesOf<typeof messages>;
export type Message = Messages[keyof Messages];

/** Throws BAD_REQUEST. */
export const readMessage = createMessageReader(messages, {});
