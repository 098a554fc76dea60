import { expect, test } from 'vitest';
import { toValidationError } from '../../../../protocol/core/validation.ts';
import { submitRequest } from '../../../../protocol/tasks/task-request.ts';
import {
  describeConstraint,
  formatNatsRequest,
  formatSubmitCommand,
  stripDefaults,
} from '../copy-as-command.ts';
import { advancedFields, mainFields, toFieldError, toRequest, toTexts } from './form.ts';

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
  'array.maxFails': '2',
  'retry.attempts': '3',
  priority: '-4',
  dependsOn: 'a b',
  constraints: 'rack=r1,r2 ssd',
  env: 'A=1=2\nB=',
  revocable: 'yes',
  held: 'yes',
};

test('every field round-trips through a valid request', () => {
  const paths = [...mainFields, ...advancedFields].map(({ path }) => path);
  expect(Object.keys(filled).sort()).toEqual(paths.sort());
  const kept = submitRequest.parse(toRequest(filled).request);
  expect(kept).toMatchObject({ resources: { mem: 1536 }, timeoutSeconds: 7200, env: { A: '1=2' } });
  expect(toTexts(stripDefaults(kept))).toEqual({ texts: filled, omitted: [] });
});

test('a task is named after its program', () => {
  expect(toRequest({ command: ' ./bin/train.sh --all' }).request.name).toBe('train.sh');
});

test('reports parse errors by field', () => {
  const { errors } = toRequest({ ...filled, 'resources.mem': 'much', env: 'A', priority: '1e3' });
  expect(Object.keys(errors).sort()).toEqual(['env', 'priority', 'resources.mem']);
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
])("maps the master's validation error for %s = %s to that field", (path, text) => {
  const { request } = toRequest({ command: 'true', [path]: text });
  const apiError = toValidationError(submitRequest.safeParse(request).error!, request);
  expect(Object.keys(toFieldError(apiError) ?? {})).toEqual([path]);
});

test('lists the settings that the form or the command cannot express', () => {
  const request = stripDefaults(
    submitRequest.parse({ name: 'n', argv: ['a b'], labels: { x: 'y' }, exclusive: true }),
  );
  expect(toTexts(request)).toEqual({
    texts: { name: 'n', command: "'a b'" },
    omitted: ['exclusive', 'labels'],
  });
  expect(formatSubmitCommand(request).omitted).toEqual(['labels']);
});

test('says that the command lacks the alternatives of a constraint, and describes them', () => {
  const either = { attribute: 'ssd', exists: true, or: [{ attribute: 'rack', equals: 'r1' }] };
  const { text, omitted } = formatSubmitCommand({ name: 'n', constraints: [either] });
  expect(text).toContain('--where ssd');
  expect(omitted).toEqual(['alternative constraints']);
  expect(describeConstraint(either)).toBe('ssd or rack=r1');
  expect(describeConstraint({ attribute: 'a', equals: '1', or: [{ attribute: 'b' }] })).toBe(
    'a=1 or b',
  );
});

test("a NATS request uses the user's own subject and inbox", () => {
  const session = { owner: 'ada', submitSubject: 'subject' };
  expect(formatNatsRequest({ name: 'n', command: "it's" }, session)).toBe(
    `nats request --inbox-prefix _MZ_INBOX.user.ada \\\n  subject '{\n  "name": "n",\n  "command": "it'\\''s"\n}'`,
  );
});
