/** A server 400 ms away, whose name also has an IPv6 address to which the host has no route. */
import { writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { quoteShellWord } from '#protocol/core/shell-quote.ts';
import { Network } from './network.ts';

const node = (script: string) => `${process.execPath} -e ${quoteShellWord(script)}`;

test('a download reaches a distant server with two addresses', { timeout: 180_000 }, async () => {
  const network = new Network(400);
  onTestFinished(() => network.close());
  const [near, far] = [await network.add('near'), await network.add('far')];
  writeFileSync(near.path('/home/hosts'), `${far.address} far\n2001:db8::1 far\n`);
  await near.runOk('mount --bind hosts /etc/hosts');
  await far.runOk(
    `${node("http.createServer((_, response) => response.end('file')).listen(80)")} >/dev/null 2>&1 &
    until ss -ltn | grep -q :80; do sleep 0.2; done`,
  );
  const path = resolve(import.meta.dirname, '../../runtime/net/http/download.ts');
  const download = `require('node:stream').Readable
    .from(require(${JSON.stringify(path)}).streamUrl('http://far/', { env: {}, stallMs: 60_000 }))
    .pipe(process.stdout)`;
  expect(await near.runOk(node(download))).toBe('file');
});
