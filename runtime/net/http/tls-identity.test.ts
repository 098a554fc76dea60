import { X509Certificate } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { silentLog } from '#actors/testing/silent-log.ts';
import { openHttpTls } from './tls-identity.ts';

test('an issued certificate is replaced when the host gets another name', async () => {
  const names = ['before'];
  const options = { httpTls: 'required', listenHosts: ['0.0.0.0'], names } as const;
  const tls = (await openHttpTls(options, () => 'secret', silentLog))!;
  onTestFinished(() => tls.close());
  names.push('after');
  await expect.poll(() => new X509Certificate(tls.identity.cert).checkHost('after')).toBe('after');
});
