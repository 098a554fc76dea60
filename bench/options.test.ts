import { expect, it, onTestFinished } from 'vitest';
import { readOptions } from './options.ts';

it('splits the values of a repeatable option at commas, and no others', () => {
  const { argv } = process;
  onTestFinished(() => {
    process.argv = argv;
  });
  process.argv = ['node', 'main.ts', '--only', 'drain,agent', '--only', 'leader', '--logs', 'a,b'];
  expect(
    readOptions({ only: { type: 'string', multiple: true }, logs: { type: 'string' } }),
  ).toEqual({ only: ['drain', 'agent', 'leader'], logs: 'a,b' });
});
