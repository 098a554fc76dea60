/**
 * Draws frames on the terminal's alternate screen. Writes only changed lines, in a single write.
 */

import type { Output, Terminal } from '../core/context.ts';
import { keepControls } from '../format/sanitize.ts';

const enter = keepControls('\u001b[?1049h\u001b[?25l\u001b[2J');
const leave = keepControls('\u001b[?25h\u001b[?1049l');
/**
 * Synchronized output: supporting terminals show the enclosed update atomically, and others ignore
 * it.
 */
const beginUpdate = keepControls('\u001b[?2026h');
const endUpdate = keepControls('\u001b[?2026l');

export class Screen {
  private readonly output: Output;
  private readonly exit: { stop(): void };
  private drawnLines: readonly string[] = [];
  private open = true;

  /** The terminal is restored by `close`, or when the process exits. */
  constructor(output: Output, terminal: Terminal) {
    this.output = output;
    this.exit = terminal.onExit(() => this.close());
    output.write(enter);
  }

  /** The lines must fit the screen. */
  draw(lines: readonly string[]): void {
    if (!this.open) return;
    const changed = Array.from(
      { length: Math.max(lines.length, this.drawnLines.length) },
      (_, row) =>
        lines[row] === this.drawnLines[row]
          ? ''
          : // Clear first: after a full-width line the cursor is on its last character, which clearing would erase.
            keepControls(`\u001b[${row + 1};1H\u001b[2K`) + (lines[row] ?? ''),
    ).join('');
    if (changed !== '') this.output.write(`${beginUpdate}${changed}${endUpdate}`);
    this.drawnLines = lines;
  }

  /** Call after a resize, when the terminal may have moved or cut the content. */
  clear(): void {
    if (this.open) this.output.write(keepControls('\u001b[2J'));
    this.drawnLines = [];
  }

  close(): void {
    if (!this.open) return;
    this.open = false;
    this.exit.stop();
    this.output.write(leave);
  }
}
