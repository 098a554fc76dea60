import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { formatStandaloneNatsConfig } from '../nats/nats-config.ts';

it('infra/nats.conf is what "npm run docs" writes', () => {
  expect(readFileSync(new URL('../../infra/nats.conf', import.meta.url), 'utf8')).toBe(
    formatStandaloneNatsConfig('mz'),
  );
});
