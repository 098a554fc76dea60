/**
 * The detach sequence for a raw terminal, where every key goes to the task. As in ssh, Enter `~`
 * `.` detaches, and `~~` sends one `~`.
 */
import type { InputSource } from '../../core/context.ts';

const [ENTER, NEWLINE, TILDE, DOT] = [0x0d, 0x0a, 0x7e, 0x2e];

export function withEscape(source: InputSource, detach: () => void): InputSource {
  let isLineStart = true;
  let isTildeHeld = false;
  return {
    ...source,
    start: ({ data }) =>
      source.start({
        // The local terminal has closed and SIGHUP will follow. Keep the task's terminal open for
        // the next attach.
        ended: () => undefined,
        data: (bytes) => {
          const passed: number[] = [];
          for (const byte of bytes) {
            if (isTildeHeld) {
              isTildeHeld = false;
              if (byte === DOT) {
                if (passed.length > 0) data(Uint8Array.from(passed));
                detach();
                return;
              }
              if (byte !== TILDE) passed.push(TILDE);
            } else if (byte === TILDE && isLineStart) {
              isTildeHeld = true;
              continue;
            }
            passed.push(byte);
            isLineStart = byte === ENTER || byte === NEWLINE;
          }
          if (passed.length > 0) data(Uint8Array.from(passed));
        },
      }),
  };
}
