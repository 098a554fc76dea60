import { expect, test } from 'vitest';
import { formatBytes } from '../../components/format.ts';
import { renderTerminalText, splitByStyle } from './escapes.ts';
import { findMatches, MATCHES_MAX, type Match, OutputWindow } from './output-window.ts';
import { concatBytes, decodeData, type Read, readRange } from './ranges.ts';

/** Serves output as an agent does: in bounded chunks, and nothing before `retainedFrom`. */
class FakeOutput {
  bytes = new Uint8Array();
  retainedFrom = 0;
  pieceBytes = 64 * 1024;

  constructor(text: string) {
    this.write(text);
  }

  write(text: string | Uint8Array): void {
    this.bytes = concatBytes([
      this.bytes,
      typeof text === 'string' ? decodeData({ data: text }) : text,
    ]);
  }

  readonly read: Read = async (wanted, length) => {
    const offset = Math.max(wanted, this.retainedFrom);
    const bytes = this.bytes.slice(offset, offset + Math.min(length, this.pieceBytes));
    return { offset, bytes, size: this.bytes.length };
  };
}

const lines = (first: number, last: number) =>
  Array.from({ length: last - first + 1 }, (_, at) => `line ${first + at} äöü\n`).join('');
const getText = (shown: OutputWindow) =>
  shown
    .blocks()
    .map(({ text }) => text)
    .join('');

async function opened(written: FakeOutput): Promise<OutputWindow> {
  const shown = new OutputWindow(written.read);
  await shown.update(true);
  return shown;
}

async function found(written: FakeOutput, term: string): Promise<readonly Match[]> {
  const steps = await Array.fromAsync(
    findMatches(readRange(written.read, 0, written.bytes.length), term),
  );
  return steps.at(-1)?.matches ?? [];
}

test.each([
  [64 * 1024, 0],
  [50_001, 0],
  [64 * 1024, 100_007],
])(
  'with chunks of %i bytes from offset %i, reads each byte once',
  async (pieceBytes, retainedFrom) => {
    const written = Object.assign(new FakeOutput(lines(1, 40_000)), { pieceBytes, retainedFrom });
    const chunks = await Array.fromAsync(readRange(written.read, 0, Number.POSITIVE_INFINITY));
    const all = concatBytes(chunks.map(({ bytes }) => bytes));
    expect(Buffer.compare(all, written.bytes.subarray(retainedFrom))).toBe(0);
  },
);

test('appends new output, and holds back an incomplete character', async () => {
  const written = new FakeOutput('');
  const shown = await opened(written);
  written.write(Uint8Array.of(0x61, 0xc3));
  await shown.update(true);
  expect(getText(shown)).toBe('a');
  written.write(Uint8Array.of(0xa4));
  await shown.update(true);
  expect(getText(shown)).toBe('aä');
});

test('shows the end of a long output in whole lines, and can page through all of it', async () => {
  const whole = lines(1, 150_000);
  const shown = await opened(new FakeOutput(whole));
  expect(getText(shown)).toMatch(/^line \d+ .*line 150000 äöü\n$/s);
  while (shown.from > 0) {
    await shown.showEarlier();
    expect(shown.end - shown.from).toBeLessThanOrEqual(1024 * 1024);
  }
  expect(whole.startsWith(getText(shown))).toBe(true);
  while (shown.end < shown.size) await shown.showLater();
  expect(whole.endsWith(getText(shown))).toBe(true);
});

test('a burst of output keeps the position of a reader, and moves a follower to the end', async () => {
  const [reading, following] = [new FakeOutput('first\n'), new FakeOutput('first\n')];
  const [read, followed] = [await opened(reading), await opened(following)];
  for (const written of [reading, following]) written.write(lines(1, 150_000));
  await read.update(false);
  await followed.update(true);
  expect([getText(read), read.size]).toEqual(['first\n', reading.bytes.length]);
  expect(getText(followed)).toMatch(/line 150000 äöü\n$/);
});

test('does not join text across a discarded range', async () => {
  const written = new FakeOutput(lines(1, 10));
  const shown = await opened(written);
  written.write(lines(11, 20));
  written.retainedFrom = written.bytes.length;
  written.write(lines(21, 22));
  await shown.update(true);
  expect([getText(shown), shown.from]).toEqual([lines(21, 22), written.retainedFrom]);
});

test('finds lines across chunks, and shows each match as its own block', async () => {
  const written = new FakeOutput(`${lines(1, 40_000)}the LINE 777 without an end`);
  written.pieceBytes = 1009;
  const matches = await found(written, 'Line 777 ');
  expect(matches.map(({ line, text }) => [line, text])).toEqual([
    [777, 'line 777 äöü'],
    [40_001, 'the LINE 777 without an end'],
  ]);
  const shown = await opened(written);
  const { offset } = matches[0]!;
  await shown.showAround(offset);
  expect(shown.blocks(offset)).toContainEqual({ offset, text: 'line 777 äöü\n' });
  expect(await found(written, 'ÄÖ')).toHaveLength(MATCHES_MAX);
});

test('strips colours, and keeps the last state of a progress bar', () => {
  expect(renderTerminalText('\x1b[1;31mred\x1b[0m\r\n10 %\r99 %\r\n\x1b]0;title\x07end')).toBe(
    'red\n99 %\nend',
  );
});

test.each([
  ['a\x1b[1;31mb\x1b[22mc\x1b[md', ['a', 'bold ansi-1:b', 'ansi-1:c', 'd']],
  ['\x1b[92ma\x1b[39mb', ['ansi-2:a', 'b']],
  ['\x1b[38;5;196ma\x1b[38;5;244mb\x1b[38;2;0;90;255mc', ['ansi-1:a', 'b', 'ansi-4:c']],
  ['\x1b[48;2;1;31;0ma\x1b[38:5:2mb', ['a', 'ansi-2:b']],
  ['\x1b[33m10 %\r99 %\r\x1b[0m\n\x1b[2Kend', ['ansi-3:99 %', '\nend']],
])('keeps the colours of %j', (text, expected) => {
  const runs = splitByStyle(text).map(({ classes, text }) => (classes && `${classes}:`) + text);
  expect(runs).toEqual(expected);
});

test('a colour continues in the next block', async () => {
  const shown = await opened(new FakeOutput(`\x1b[1;32m${lines(1, 4_000)}`));
  expect(splitByStyle(shown.blocks().at(-1)!.text)).toMatchObject([{ classes: 'bold ansi-2' }]);
});

test('formats byte counts with a unit', () => {
  expect([0, 1023, 1536, 5 * 1024 ** 3].map(formatBytes)).toEqual([
    '0 B',
    '1023 B',
    '1.5 KiB',
    '5 GiB',
  ]);
});
