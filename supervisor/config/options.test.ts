import { chownSync, mkdtempSync, rmdirSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { assertPortFree } from '../nats/nats-server.ts';
import { assertOwnData, parseUpOptions } from './options.ts';

describe('the options of up', () => {
  it('have defaults', () => {
    expect(parseUpOptions({})).toEqual({
      example: true,
      anonymous: 'off',
      masters: 2,
      agents: 1,
      portOffset: 0,
      detach: false,
      link: true,
      logLevel: 'info',
    });
  });

  it('report the expected and the actual value', () => {
    expect(parseUpOptions({ coords: '5', agents: '0' })).toMatchObject({ coords: 5, agents: 0 });
    expect(() => parseUpOptions({ portOffset: 'x', masters: '1.5' })).toThrow(
      '--masters: expected a whole number from 1 to 9 (given: 1.5); ' +
        '--port-offset: expected a whole number from 0 to 30000 (given: x)',
    );
  });

  it.each([
    ['--coords', { coords: '' }],
    ['--coords', { coords: '0' }],
    ['--coords', { coords: 'three' }],
    ['--masters', { masters: '0' }],
    ['--agents', { agents: '-1' }],
    ['--port-offset', { portOffset: '70000' }],
    ['--log-level', { logLevel: 'loud' }],
  ])('are rejected by name: %s', (option, given) => {
    expect(() => parseUpOptions(given)).toThrow(
      expect.objectContaining({
        code: 'BAD_ARGUMENT',
        message: expect.stringContaining(option) as string,
      }) as Error,
    );
  });
});

it('the error for a taken port names the server and the remedy', async () => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as { port: number };
  await expect(assertPortFree(port)).rejects.toMatchObject({
    code: 'PORT_TAKEN',
    message: expect.stringMatching(
      `NATS cannot listen on port ${port}.*--nats.*--port-offset`,
    ) as string,
  });
  await new Promise((resolve) => server.close(resolve));
  await assertPortFree(port);
});

it('refuses a default data directory that another account has created', () => {
  const path = mkdtempSync(join(tmpdir(), 'mesozoo-options-'));
  onTestFinished(() => rmdirSync(path));
  const uid = process.getuid!() || 1000;
  chownSync(path, uid, -1);
  for (const other of [0, uid + 1])
    expect(() => assertOwnData(path, other)).toThrow('belongs to another account');
  assertOwnData(path, uid);
  assertOwnData(join(path, 'new'), 0);
});
