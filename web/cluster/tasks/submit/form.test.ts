import { expect, test } from 'vitest';
import { problemOf } from '../../../../protocol/core/problem.ts';
import { submitRequest } from '../../../../protocol/tasks/task-request.ts';
import { commandOf, natsRequestOf, shortened } from '../same-as.ts';
import { furtherFields, mainFields, placeOf, requestOf, textsOf } from './form.ts';

const filled = {
  command: "echo 'a b'",
  name: 'n',
  queue: 'team/a',
  image: 'debian:12',
  cwd: '/tmp',
  'resources.cpus': '0.5',
  'resources.mem': '1.5g',
  'resources.gpus': '2',
  'resources.disk': '100',
  timeoutSeconds: '2h',
  array: '1-9%2',
  'retry.attempts': '3',
  priority: '-4',
  dependsOn: 'a b',
  constraints: 'rack=r1,r2 ssd',
  env: 'A=1=2\nB=',
  held: 'yes',
};

test('every field comes to a request that the master takes, and back', () => {
  const paths = [...mainFields, ...furtherFields].map(({ path }) => path);
  expect(Object.keys(filled).sort()).toEqual(paths.sort());
  const kept = submitRequest.parse(requestOf(filled).request);
  expect(kept).toMatchObject({ resources: { mem: 1536 }, timeoutSeconds: 7200, env: { A: '1=2' } });
  expect(textsOf(shortened(kept))).toEqual({ texts: filled, leftOut: [] });
});

test('a task is named after its program', () => {
  expect(requestOf({ command: ' ./bin/train.sh --all' }).request.name).toBe('train.sh');
});

test('what cannot be read is told by field', () => {
  const { problems } = requestOf({ ...filled, 'resources.mem': 'much', env: 'A', priority: '1e3' });
  expect(Object.keys(problems).sort()).toEqual(['env', 'priority', 'resources.mem']);
});

test.each([
  ['name', 'a b'],
  ['queue', 'a//b'],
  ['resources.gpus', '0.5'],
  ['array', '9-1'],
  ['retry.attempts', '101'],
  ['dependsOn', 'a ?'],
  ['constraints', 'host~('],
  ['cwd', 'relative'],
])("the master's refusal of %s = %s is put at that field", (path, text) => {
  const { request } = requestOf({ command: 'true', [path]: text });
  const refusal = problemOf(submitRequest.safeParse(request).error!, request);
  expect(Object.keys(placeOf(refusal) ?? {})).toEqual([path]);
});

test('what the form or the command cannot say is named, not dropped in silence', () => {
  const request = shortened(
    submitRequest.parse({ name: 'n', argv: ['a b'], labels: { x: 'y' }, exclusive: true }),
  );
  expect(textsOf(request)).toEqual({
    texts: { name: 'n', command: "'a b'" },
    leftOut: ['exclusive', 'labels'],
  });
  expect(commandOf(request).leftOut).toEqual(['labels']);
});

test('a user asks on his own subject, with his own inbox', () => {
  const session = { owner: 'ada', submitSubject: 'subject' };
  expect(natsRequestOf({ name: 'n', command: "it's" }, session)).toBe(
    `nats request --inbox-prefix _MZ_INBOX.user.ada \\\n  subject '{\n  "name": "n",\n  "command": "it'\\''s"\n}'`,
  );
});
