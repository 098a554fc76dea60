import { expect, test } from 'vitest';
import { parseTraceContext } from './trace-context.ts';

const [TRACE, SPAN] = ['4bf92f3577b34da6a3ce929d0e0e4736', '00f067aa0ba902b7'];
const traceparent = `00-${TRACE}-${SPAN}-01`;

test.each([
  '',
  traceparent.toUpperCase(),
  `${traceparent}-more`,
  `${traceparent},${traceparent}`,
  `ff-${TRACE}-${SPAN}-01`,
  `00-${'0'.repeat(32)}-${SPAN}-01`,
  `00-${TRACE}-${'0'.repeat(16)}-01`,
])('the traceparent "%s" is ignored, and so is its tracestate', (text) => {
  expect(parseTraceContext(text, 'a=1')).toBeUndefined();
});

test('a later version is read as version 00', () => {
  expect(parseTraceContext(`01-${TRACE}-${SPAN}-01-more`)).toEqual({ traceparent });
});

test('a tracestate is dropped if it is invalid, and loses whole members if it is long', () => {
  const parse = (text: string) => parseTraceContext(traceparent, text)!.tracestate;
  expect(parse('a=1 ,, t@b=x:y')).toBe('a=1,t@b=x:y');
  for (const text of ['a', 'A=1', 'a=1=2', 'a=1\r\nb: 2', 'a=\0'])
    expect(parse(text)).toBeUndefined();
  const long = 'x'.repeat(256);
  expect(parse(`a=${long},b=${long},c=1`)).toBe(`a=${long},c=1`);
});
