import { expect, test } from 'vitest';
import { executorInfo } from '../frameworks/executor-api.ts';
import { redactExecutorSettings } from './redaction.ts';

test('redacts environments and driver options', () => {
  const parameters = ['env', 'log-opt'].map((key) => ({ key, value: 'token=hidden' }));
  const driver_options = { parameter: [{ key: 'o', value: 'password=hidden' }] };
  const source = { type: 'DOCKER_VOLUME', docker_volume: { name: 'share', driver_options } };
  const info = executorInfo.parse({
    executor_id: { value: 'e' },
    command: { value: 'true', environment: { variables: [{ name: 'A', value: 'hidden' }] } },
    container: {
      type: 'DOCKER',
      docker: { image: 'debian', parameters },
      volumes: [{ container_path: '/data', mode: 'RW', source }],
    },
  });
  const redacted = JSON.stringify(redactExecutorSettings(info));
  expect(redacted).toContain('share');
  expect(redacted).not.toContain('hidden');
});
