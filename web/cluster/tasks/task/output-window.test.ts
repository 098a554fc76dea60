import { expect, test } from 'vitest';
import { asOnTerminal, MATCHES_MAX, type Match, matchesIn, OutputWindow } from './output-window.ts';
import { byteCount, bytesOf, joined, piecesOf, type Read } from './pieces.ts';

/** As an agent tells it: in pieces of a bounded size, and nothing before `keptFrom`. */
class Written {
  bytes = new Uint8Array();
  keptFrom = 0;
  pieceBytes = 64 * 1024;

  constructor(text: string) {
    this.write(text);
  }

  write(text: string | Uint8Array): void {
    this.bytes = joined([this.bytes, typeof text === 'string' ? bytesOf({ data: text }) : text]);
  }

  readonly read: Read = async (wanted, length) => {
    const offset = Math.max(wanted, this.keptFrom);
    const bytes = this.bytes.slice(offset, offset + Math.min(length, this.pieceBytes));
    return { offset, bytes, size: this.bytes.length };
  };
}

const lines = (first: number, last: number) =>
  Array.from({ length: last - first + 1 }, (_, at) => `line ${first + at} äöü\n`).join('');
const textOf = (shown: OutputWindow) =>
  shown
    .blocks()
    .map(({ text }) => text)
    .join('');

async function opened(written: Written): Promise<OutputWindow> {
  const shown = new OutputWindow(written.read);
  await shown.update(true);
  return shown;
}

async function found(written: Written, words: string): Promise<readonly Match[]> {
  const steps = await Array.fromAsync(matchesIn(written.read, written.bytes.length, words));
  return steps.at(-1)?.matches ?? [];
}

test.each([
  [64 * 1024, 0],
  [50_001, 0],
  [64 * 1024, 100_007],
])('in pieces of %i bytes, from %i on, each byte comes once', async (pieceBytes, keptFrom) => {
  const written = Object.assign(new Written(lines(1, 40_000)), { pieceBytes, keptFrom });
  const pieces = await Array.fromAsync(piecesOf(written.read, 0, Number.POSITIVE_INFINITY));
  const all = joined(pieces.map(({ bytes }) => bytes));
  expect(Buffer.compare(all, written.bytes.subarray(keptFrom))).toBe(0);
});

test('what is written is appended, and half a character waits for its rest', async () => {
  const written = new Written('');
  const shown = await opened(written);
  written.write(Uint8Array.of(0x61, 0xc3));
  await shown.update(true);
  expect(textOf(shown)).toBe('a');
  written.write(Uint8Array.of(0xa4));
  await shown.update(true);
  expect(textOf(shown)).toBe('aä');
});

test('of a long output the end is shown, in whole lines, and all can be walked through', async () => {
  const whole = lines(1, 150_000);
  const shown = await opened(new Written(whole));
  expect(textOf(shown)).toMatch(/^line \d+ .*line 150000 äöü\n$/s);
  while (shown.from > 0) {
    await shown.showEarlier();
    expect(shown.end - shown.from).toBeLessThanOrEqual(1024 * 1024);
  }
  expect(whole.startsWith(textOf(shown))).toBe(true);
  while (shown.end < shown.size) await shown.showLater();
  expect(whole.endsWith(textOf(shown))).toBe(true);
});

test('a flood takes nothing from who reads, and who follows is taken to its end', async () => {
  const [reading, following] = [new Written('first\n'), new Written('first\n')];
  const [read, followed] = [await opened(reading), await opened(following)];
  for (const written of [reading, following]) written.write(lines(1, 150_000));
  await read.update(false);
  await followed.update(true);
  expect([textOf(read), read.size]).toEqual(['first\n', reading.bytes.length]);
  expect(textOf(followed)).toMatch(/line 150000 äöü\n$/);
});

test('what is dropped meanwhile is not joined to what is shown', async () => {
  const written = new Written(lines(1, 10));
  const shown = await opened(written);
  written.write(lines(11, 20));
  written.keptFrom = written.bytes.length;
  written.write(lines(21, 22));
  await shown.update(true);
  expect([textOf(shown), shown.from]).toEqual([lines(21, 22), written.keptFrom]);
});

test('a search finds lines across pieces, and each can be shown as a block of its own', async () => {
  const written = new Written(`${lines(1, 40_000)}the LINE 777 without an end`);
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

test('colours go, and of a bar of progress its last state stays', () => {
  expect(asOnTerminal('\x1b[1;31mred\x1b[0m\r\n10 %\r99 %\r\n\x1b]0;title\x07end')).toBe(
    'red\n99 %\nend',
  );
});

test('bytes are told with their unit', () => {
  expect([0, 1023, 1536, 5 * 1024 ** 3].map(byteCount)).toEqual([
    '0 B',
    '1023 B',
    '1.5 KiB',
    '5 GiB',
  ]);
});
