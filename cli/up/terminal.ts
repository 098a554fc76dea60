/**
 * The terminal output of `up`, `down`, `join` and `leave`. It is coloured only on a TTY and without
 * NO_COLOR.
 */

import { styleText } from 'node:util';
import type { Reporter } from '../../supervisor/core/reporter.ts';

export interface Terminal extends Reporter {
  readonly coloured: boolean;
  dim(text: string): string;
  bold(text: string): string;
}

const SUBJECT_WIDTH = 9;

export function createTerminal(write: (text: string) => void, coloured: boolean): Terminal {
  const style = (format: Parameters<typeof styleText>[0], text: string) =>
    coloured ? styleText(format, text, { validateStream: false }) : text;
  const line = (text = '') => write(`${text}\n`);
  return {
    coloured,
    line,
    success: (subject, detail = '') =>
      line(
        `  ${style('green', '✓')} ${style('bold', subject.padEnd(SUBJECT_WIDTH))} ${detail}`.trimEnd(),
      ),
    progress: (text) => line(`  ${style('cyan', '…')} ${text}`),
    error: (text) => line(`  ${style('red', '✗')} ${text.replaceAll('\n', '\n    ')}`),
    dim: (text) => style('dim', text),
    bold: (text) => style('bold', text),
  };
}

export function wantsColour(stream: NodeJS.WriteStream): boolean {
  return stream.isTTY === true && (process.env.NO_COLOR ?? '') === '';
}
