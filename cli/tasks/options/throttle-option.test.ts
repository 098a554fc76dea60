import { Command } from 'commander';
import { expect, test } from 'vitest';
import { addThrottleOption } from './throttle-option.ts';

const parse = (text: string) =>
  addThrottleOption(new Command().exitOverride().configureOutput({ writeErr: () => undefined }))
    .parse(['--throttle', text], { from: 'user' })
    .opts().throttle;

test.each([
  ['db=4', { key: 'db', atOnce: 4 }],
  ['api=10/s', { key: 'api', perSecond: 10 }],
  ['a=b=2,6/m', { key: 'a=b', atOnce: 2, perSecond: 0.1 }],
])('--throttle %s', (text, throttle) => expect(parse(text)).toEqual(throttle));

test.each(['db', 'db=', '=4', 'db=4,', 'db=1/d', 'db=1.5'])('--throttle %s is refused', (text) =>
  expect(() => parse(text)).toThrow('Expected a key and a limit'),
);
