/** A terminal that belongs to a task has no key left for us. As in ssh, Enter, `~` and `.` leave it; `~~` is one `~`. */
import type { InputSource } from '../../core/context.ts';

const [ENTER, NEWLINE, TILDE, DOT] = [0x0d, 0x0a, 0x7e, 0x2e];

export function withEscape(source: InputSource, leave: () => void): InputSource {
  let isLineStart = true;
  let isTildeHeld = false;
  return {
    ...source,
    start: ({ data }) =>
      source.start({
        // Our terminal has closed, and SIGHUP is on its way. The task's stays open for whoever attaches next.
        ended: () => undefined,
        data: (bytes) => {
          const passed: number[] = [];
          for (const byte of bytes) {
            if (isTildeHeld) {
              isTildeHeld = false;
              if (byte === DOT) {
                if (passed.length > 0) data(Uint8Array.from(passed));
                leave();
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
