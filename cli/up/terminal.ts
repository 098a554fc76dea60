/**
 * The terminal output of `up`, `down`, `join` and `leave`. It is coloured only on a TTY and without
 * NO_COLOR. An error sets the exit code, so a command must never set that to 0.
 */

import type { Reporter } from '#supervisor/core/reporter.ts';
import { applyStyle, escapeControls } from '../format/sanitize.ts';

export interface Terminal extends Reporter {
  readonly coloured: boolean;
  /** Prints `terminalText`, which may contain a secret, on a terminal, and `text` anywhere else. */
  secretLine(text: string, terminalText: string): void;
  dim(text: string): string;
  bold(text: string): string;
}

const SUBJECT_WIDTH = 9;

export function createTerminal(
  write: (text: string, terminalText?: string) => void,
  coloured: boolean,
): Terminal {
  const style = (format: Parameters<typeof applyStyle>[0], text: string) =>
    coloured ? applyStyle(format, text) : text;
  const line = (text = '') => write(escapeControls(`${text}\n`));
  const marked = (mark: string, text: string) =>
    line(`  ${mark} ${text.replaceAll('\n', '\n    ')}`);
  return {
    coloured,
    line,
    secretLine: (text, terminalText) =>
      write(escapeControls(`${text}\n`), escapeControls(`${terminalText}\n`)),
    success: (subject, detail = '') =>
      line(
        `  ${style('green', '✓')} ${style('bold', subject.padEnd(SUBJECT_WIDTH))} ${detail}`.trimEnd(),
      ),
    progress: (text) => line(`  ${style('cyan', '…')} ${text}`),
    warn: (text) => marked(style('yellow', '!'), text),
    error: (text) => {
      process.exitCode ||= 1;
      marked(style('red', '✗'), text);
    },
    dim: (text) => style('dim', text),
    bold: (text) => style('bold', text),
  };
}

export function writeStdout(text: string, terminalText = text): void {
  process.stdout.write(process.stdout.isTTY ? terminalText : text);
}

export function wantsColour(stream: NodeJS.WriteStream): boolean {
  return stream.isTTY === true && (process.env.NO_COLOR ?? '') === '';
}
