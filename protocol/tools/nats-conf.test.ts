import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { formatStandaloneNatsConfig } from '../nats/nats-config.ts';

const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');

it('infra/nats.conf is what "npm run generate -- docs" writes', () => {
  expect(read('infra/nats.conf')).toBe(formatStandaloneNatsConfig('mz'));
});

it("the NATS containers' label has the digest of their configuration", () => {
  const digest = hash('sha256', read('infra/nats.conf') + read('infra/nats-cluster.conf'));
  const label = /mesozoo\.config-digest: "(\w+)"/.exec(read('docker-compose.yml'))?.[1];
  expect(label, 'mesozoo.config-digest in docker-compose.yml').toBe(digest.slice(0, 12));
});
