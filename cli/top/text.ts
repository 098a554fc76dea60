/**
 * Text layout for `top`: colours, fixed-width cells, bars, and the division of rows between
 * sections.
 */

import { applyStyle, keepControls, sanitize } from '../format/sanitize.ts';
import { measureWidth, sliceToWidth, truncate } from '../format/text-width.ts';

export type Colour = Parameters<typeof applyStyle>[0];
export type Paint = (colour: Colour, text: string) => string;

export function createPainter(coloured: boolean): Paint {
  return (colour, text) => (coloured && text !== '' ? applyStyle(colour, text) : text);
}

/** Cuts a line to `width` visible columns, and resets any colour that is still open. */
export function cutLine(line: string, width: number): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: colours are escape sequences
  const pieces = line.split(/(\u001b[^[]*\[[0-9;]*m)/);
  let remaining = width;
  let kept = '';
  for (const piece of pieces) {
    const pieceWidth = piece.startsWith('\u001b') ? 0 : measureWidth(piece);
    if (pieceWidth > remaining) {
      kept += sliceToWidth(piece, remaining);
      return kept.includes('\u001b') ? kept + keepControls('\u001b[0m') : kept;
    }
    remaining -= pieceWidth;
    kept += piece;
  }
  return kept;
}

/** Sanitizes the text and pads or truncates it to exactly `width` columns. */
export function fitCell(text: string, width: number, align: 'left' | 'right' = 'left'): string {
  const fitted = truncate(sanitize(text), width);
  const padding = ' '.repeat(Math.max(0, width - measureWidth(fitted)));
  return align === 'left' ? fitted + padding : padding + fitted;
}

/** Aligns `left` and `right` to the two ends of a line. Drops `right` if both do not fit. */
export function justify(left: string, right: string, width: number): string {
  const space = width - measureWidth(left) - measureWidth(right);
  return space < 1 ? left : `${left}${' '.repeat(space)}${right}`;
}

export interface BarAmounts {
  readonly used: number;
  /** The part of `used` that revocable tasks use. */
  readonly revocable?: number;
  readonly allocated: number;
  readonly total: number;
}

/**
 * Draws a usage bar: █ used, ▓ used by revocable tasks, ▒ allocated but unused, · free. Usage above
 * the allocation counts as used.
 */
export function renderBar(
  { used, revocable = 0, allocated, total }: BarAmounts,
  width: number,
  paint: Paint,
): string {
  const cells = (amount: number) => {
    if (total <= 0 || amount <= 0) return 0;
    // Any non-zero amount gets a cell, and only a full resource fills the bar.
    const exact = (amount / total) * width;
    if (amount >= total) return width;
    return Math.min(width - 1, Math.max(1, Math.round(exact)));
  };
  const usedCells = cells(used);
  const revocableCells = Math.min(usedCells, cells(revocable));
  const allocatedCells = Math.max(0, cells(allocated) - usedCells);
  const freeCells = width - usedCells - allocatedCells;
  return (
    paint('green', '█'.repeat(usedCells - revocableCells)) +
    paint('cyan', '▓'.repeat(revocableCells)) +
    paint('yellow', '▒'.repeat(allocatedCells)) +
    paint('dim', '·'.repeat(freeCells))
  );
}

/**
 * Divides the rows between sections by max-min fairness: none gets more than it needs, and the rest
 * is shared evenly.
 */
export function divideRows(needed: readonly number[], rows: number): number[] {
  const shares = needed.map(() => 0);
  let left = Math.max(0, rows);
  while (left > 0) {
    const open = needed.flatMap((want, index) => (shares[index]! < want ? [index] : []));
    if (open.length === 0) break;
    for (const index of open) {
      if (left === 0) break;
      shares[index]! += 1;
      left -= 1;
    }
  }
  return shares;
}
