/** Tests the translation of a framework's `container`. tests/executors/ runs real containers. */
import { expect, test } from 'vitest';
import { taskInfo } from '#protocol/tasks/spec/task-info.ts';
import { validateContainer, withContainer } from './container.ts';

const plain = { sandbox: 'a.1', argv: ['as-a-process'], env: {} };
const getInfo = (container: object, command: object = { value: 'line' }) =>
  taskInfo.parse({
    name: 'a',
    task_id: { value: 'a' },
    agent_id: { value: 'b' },
    resources: [],
    command,
    container,
  });
const docker = { type: 'DOCKER', docker: { image: 'a' } };
const mesos = { type: 'MESOS', mesos: { image: { type: 'DOCKER', docker: { name: 'a' } } } };

test.each([
  [{ type: 'MESOS' }, undefined],
  [{ type: 'MESOS', volumes: [{ container_path: '/a', host_path: '/b' }] }, 'sandbox'],
  [{ type: 'MESOS', docker: { image: '' }, hostname: '' }, undefined],
  [docker, 'image'],
  [mesos, 'image'],
])('%j runs in: %s', (container, kind) => {
  expect(withContainer(plain, getInfo(container)).container?.kind).toBe(kind);
});

test.each([
  [docker, { value: 'a b' }, '/bin/sh', ['-c', 'a b']],
  [docker, { shell: false, arguments: ['x'] }, undefined, ['x']],
  [docker, { shell: false, value: 'a', arguments: ['x'] }, undefined, ['a', 'x']],
  [mesos, { shell: false, value: 'a', arguments: ['a', 'x'] }, 'a', ['x']],
])('%j with %j', (container, command, entrypoint, argv) => {
  expect(withContainer(plain, getInfo(container, command))).toMatchObject({
    argv,
    container: { entrypoint },
  });
});

test.each([
  [docker, 'host'],
  [{ docker: { image: 'a', network: 'USER' } }, 'weave'],
  [mesos, 'weave'],
])('%j with a named network uses: %s', (container, network) => {
  const info = getInfo({ ...container, network_infos: [{ name: 'weave' }] });
  expect(withContainer(plain, info).container).toMatchObject({ network });
});

test.each(['../a:/b', 'a/..:/b', '/a:/b/..', '/a:b', '/a:/b:roz', '/a'])(
  'volume=%s is refused',
  (value) => {
    expect(() =>
      getInfo({ docker: { image: 'a', parameters: [{ key: 'volume', value }] } }),
    ).toThrow('SOURCE');
  },
);

const port_mappings = [{ host_port: 22, container_port: 80 }];
test.each([
  [{ type: 'DOCKER' }, 'with an image'],
  [{ docker: { image: 'a', network: 'USER' } }, 'requires a network name'],
  [{ network_infos: [{ name: 'a' }] }, 'only a task with an image'],
  [{ docker: { image: 'a', port_mappings } }, 'BRIDGE'],
  [{ docker: { image: 'a', network: 'BRIDGE', port_mappings } }, 'port 22 is not among'],
])('%j is not run', (container, words) => {
  expect(validateContainer(getInfo(container))).toContain(words);
});
