import { expect, onTestFinished, test } from 'vitest';
import { silentLog } from '#actors/testing/silent-log.ts';
import { startNatsServer } from '#tests/support/nats-server.ts';
import { AnonymousProbe } from '../../nats/anonymous-probe.ts';
import { followNatsAnonymousAccess } from './settings.ts';

test.each([
  [true, undefined, 'loopback'],
  [false, undefined, 'none'],
  [false, 'all', 'all'],
] as const)(
  'NATS is open: %s, --http-anonymous %s: HTTP admits %s',
  async (isOpen, anonymous, admitted) => {
    const nats = await startNatsServer({ anonymous: isOpen });
    onTestFinished(() => nats.stop());
    const settings = await followNatsAnonymousAccess(
      { host: '127.0.0.1', port: 5051, anonymous },
      new AnonymousProbe(nats.url, silentLog),
    );
    expect(settings?.anonymous).toBe(admitted);
  },
  60_000,
);
