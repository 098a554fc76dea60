import { expect, test } from 'vitest';
import type { InputSource } from '../../core/context.ts';
import { withEscape } from './escape.ts';

test.each([
  ['a~b\r', 'a~b\r', false],
  ['\r~~x', '\r~x', false],
  ['\r~x', '\r~x', false],
  ['~.', '', true],
  ['ls\r~.rest', 'ls\r', true],
  ['a~.', 'a~.', false],
])('%j sends %j, and detaches: %s', (typed, expected, leaves) => {
  for (const pieces of [[typed], [...typed]]) {
    let type: (bytes: Uint8Array) => void = () => undefined;
    const nothing = () => undefined;
    const source: InputSource = {
      start: ({ data }) => {
        type = data;
      },
      pause: nothing,
      resume: nothing,
      stop: nothing,
    };
    let passed = '';
    let hasLeft = false;
    withEscape(source, () => {
      hasLeft = true;
    }).start({
      data: (bytes) => {
        passed += Buffer.from(bytes).toString();
      },
      ended: nothing,
    });
    for (const piece of pieces) if (!hasLeft) type(Buffer.from(piece));
    expect([passed, hasLeft]).toEqual([expected, leaves]);
  }
});
