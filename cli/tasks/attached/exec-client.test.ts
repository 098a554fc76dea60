import { expect, test } from 'vitest';
import { pack } from '#protocol/core/codec.ts';
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import { FakeCluster } from '../../testing/fake-cluster.ts';
import { ExecClient } from './exec-client.ts';

test('resuming outlasts an outage, and ends with the reason of a refusal', async () => {
  const cluster = new FakeCluster();
  const codes: ErrorCode[] = ['UNAVAILABLE', 'NOT_ALLOWED'];
  cluster.replies['task.exec'] = () => {
    throw new MesozooError(codes[0]!, codes.shift());
  };
  const connection = cluster.connection('mz');
  const { transport } = connection.ports;
  const { subscribe } = transport;
  transport.subscribe = (subject, handler) => {
    queueMicrotask(() =>
      handler({ subject, payload: pack({ type: 'revoked', reason: 'stopped' }) }),
    );
    return subscribe(subject, handler);
  };
  const resumable = { id: '0', request: { taskId: 't1', argv: ['cat'], stream: true as const } };
  const target = { attemptId: 't1.1', subject: 'mz.session', resumable };
  const output = { write: () => undefined };
  const { promise: end, resolve: ended } = Promise.withResolvers();
  new ExecClient(connection, target, { stdin: undefined, stdout: output, stderr: output, ended });
  expect(await end).toEqual({ failure: 'the command cannot be resumed: NOT_ALLOWED' });
});
