/** Implements the Terminal interface on this process's TTY. */
import { spawnSync } from 'node:child_process';
import type { ReadStream, WriteStream } from 'node:tty';
import type { Terminal } from './context.ts';
import { createInputSource } from './input-source.ts';

/** Returns undefined if stdin or stdout is not a TTY. */
export function createTerminal(input: ReadStream, output: WriteStream): Terminal | undefined {
  if (!input.isTTY || !output.isTTY) return undefined;
  return {
    // A terminal that does not know its size reports 0.
    size: () => ({ columns: output.columns || 80, rows: output.rows || 24 }),
    onResize(handler) {
      output.on('resize', handler);
      return { stop: () => output.off('resize', handler) };
    },
    onKey(handler) {
      const onData = (bytes: Buffer) => {
        for (const key of splitKeys(bytes.toString('utf8'))) handler(key);
      };
      input.setRawMode(true);
      input.on('data', onData).resume();
      return {
        stop() {
          input.off('data', onData).pause();
          input.setRawMode(false);
        },
      };
    },
    input(mode) {
      const source = createInputSource(() => input);
      if (mode === 'lines') return source;
      return {
        ...source,
        start(handlers) {
          input.setRawMode(true);
          // Node's raw mode keeps newline translation on, but the task's terminal already
          // translates. Leaving raw mode restores it.
          spawnSync('stty', ['-opost'], { stdio: ['inherit', 'ignore', 'ignore'] });
          source.start(handlers);
        },
        stop() {
          source.stop();
          input.setRawMode(false);
        },
      };
    },
    onExit(handler) {
      process.on('exit', handler);
      return { stop: () => process.off('exit', handler) };
    },
  };
}

/**
 * Splits input into keys. Fast typing arrives in one chunk, and an escape sequence counts as one
 * key.
 */
export function splitKeys(text: string): string[] {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences begin with one
  return text.match(/\u001b(?:\[[0-9;]*[ -/]*[@-~]|O.|.)?|[^\u001b]/gu) ?? [];
}
