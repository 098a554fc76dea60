import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { chooseEngineSocket } from './socket.ts';

let data: string;

function write(path: string, content: object): void {
  mkdirSync(dirname(join(data, path)), { recursive: true });
  writeFileSync(join(data, path), JSON.stringify(content));
}

const choose = (env = {}, written?: string) =>
  chooseEngineSocket(data, written, { DOCKER_CONFIG: data, XDG_RUNTIME_DIR: data, ...env });

beforeEach(() => {
  data = mkdtempSync(join(tmpdir(), 'mesozoo-socket-'));
  write('config.json', { currentContext: 'a' });
  for (const name of ['a', 'b'])
    write(`contexts/meta/${createHash('sha256').update(name).digest('hex')}/meta.json`, {
      Endpoints: { docker: { Host: `unix:///${name}` } },
    });
  return () => rmSync(data, { recursive: true });
});

test('the option precedes the variables, and those the current context', () => {
  expect(choose({ DOCKER_HOST: 'unix:///host' }, '/option')).toBe('/option');
  expect(choose({ DOCKER_HOST: 'unix:///host' })).toBe('/host');
  expect(choose({ DOCKER_CONTEXT: 'b' })).toBe('/b');
  expect(choose({ DOCKER_CONTEXT: 'default' })).toBe('/var/run/docker.sock');
  expect(choose()).toBe('/a');
});

test.each(['utf8', 'utf16le'] as const)('config.json may be %s with a byte order mark', (form) => {
  writeFileSync(join(data, 'config.json'), '\uFEFF{"currentContext":"b"}\r\n', form);
  expect(choose()).toBe('/b');
});

test('no context takes an agent away from its containers', () => {
  write('sandboxes/task.1/container/started', {});
  expect(choose()).toBe('/var/run/docker.sock');
  expect(choose({ DOCKER_HOST: 'unix:///host' })).toBe('/host');
  expect(choose({}, 'off')).toBe('off');
  expect(choose()).toBe('/host');
});
