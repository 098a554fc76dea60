import { expect, test } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { toMesos } from '#protocol/resources/mesos-resources.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { toContainerInfo } from '#protocol/tasks/spec/container-request.ts';
import { taskInfo } from '#protocol/tasks/spec/task-info.ts';
import type { Random } from '../../ports/actor.ts';
import { Seal } from '../../shared/auth/seal.ts';
import type { AssignedTask } from '../model/task.ts';
import { buildInterpolatedSpec } from './interpolation.ts';

const seal = new Seal('system:secret');
const random = { bytes: (length: number) => new Uint8Array(length) } as Random;
const host = { hostname: 'h', ip: '10.0.0.1' };
const ports: [number, number][] = [[31_000, 31_001]];
const references = {
  index: 2,
  templates: ['conf'],
  portNames: ['http', 'admin'],
  config: { a: '${{ secret.TOKEN }}' },
  links: { db: 5432 },
};
const TEXT = '${{ port.admin }} ${{ hostPort.1 }} ${{ service.db.address }}';

function createTask(hasReferences: boolean, container?: object): AssignedTask {
  const dataBase64 = btoa('${{ index }} ${{ config.a }} ${x}');
  const files = ['conf', 'raw'].map((path) => ({ path, dataBase64, executable: false }));
  const info = taskInfo.parse({
    name: 'web',
    task_id: { value: 'web.1' },
    agent_id: { value: 'a' },
    resources: toMesos({ ...NOTHING, ports }),
    container,
    command: {
      value: 'run ${{ secret.TOKEN }}',
      environment: {
        variables: [
          { name: 'TEXT', value: TEXT },
          { name: 'URL', value: '${{ secret.TOKEN }}@${{ address }}' },
        ],
      },
      sealed: seal.seal({ variables: {}, files, ...(hasReferences && { references }) }, random),
      secrets: seal.seal({ variables: { TOKEN: 'swordfish' }, files: [] }, random),
    },
  });
  return { attemptId: 'web.1' as AttemptId, info, executor: 'process' };
}

test('fills in variables and templates once, and keeps a secret out of the command line', () => {
  const task = createTask(true);
  const { spec } = buildInterpolatedSpec(task, host, seal);
  expect(spec.argv).toEqual(['/bin/sh', '-c', 'run "${TOKEN}"']);
  expect(spec.env).toMatchObject({ TEXT: '31001 31001 127.0.0.1:5432', URL: 'swordfish@10.0.0.1' });
  expect(spec.files!.map(({ bytes }) => String(bytes))).toEqual([
    '2 ${{ secret.TOKEN }} ${x}',
    '${{ index }} ${{ config.a }} ${x}',
  ]);
  expect(JSON.stringify(task)).not.toContain('swordfish');
});

test('leaves other tasks, and the commands of exec, as they are', () => {
  expect(buildInterpolatedSpec(createTask(false), host, seal).spec.env.TEXT).toBe(TEXT);
  const fill = (isCheck: boolean) =>
    buildInterpolatedSpec(createTask(true), host, seal, {
      argv: ['${{ index }}'],
      env: {},
      isCheck,
    });
  expect([fill(true).exec!.argv, fill(false).exec!.argv]).toEqual([['2'], ['${{ index }}']]);
});

test.each([
  ['0.0.0.0', '10.0.0.1', '10.0.0.1'],
  ['0.0.0.0', '127.0.0.1', 'host.mesozoo.internal'],
  ['fd00::1', '10.0.0.1', '[fd00::1]'],
])('on a bridge, reaches a proxy on %s of the host %s at %s', (proxyHost, ip, expected) => {
  const publish = [{ port: 80 }, { port: 81 }];
  const task = createTask(true, toContainerInfo({ image: 'a', container: { publish } }, ports));
  const { spec } = buildInterpolatedSpec(task, { ...host, proxyHost, ip }, seal);
  expect(spec.env.TEXT).toBe(`81 31001 ${expected}:5432`);
});
