import { expect, test } from 'vitest';
import { JSON_TYPE } from '#protocol/mesos/codec/codec.ts';
import { accepts } from './calls.ts';

test.each([
  [undefined, true],
  ['application/*', true],
  ['text/html, */*; q=0.1', true],
  ['Application/JSON; charset=utf-8', true],
  ['application/json, application/json', true],
  ['*/*, application/json;q=0', false],
  ['application/jsonl', false],
  ['', false],
])('Accept: %s allows JSON: %s', (header, isAllowed) => {
  expect(accepts(header, JSON_TYPE)).toBe(isAllowed);
});
