/** Checks the pages on ZooKeeper against what a coord parses and serves. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { adminCommandNames } from '#actors/coord/api/zookeeper/admin/commands.ts';
import { parseZooCfg, zooCfgKeys } from '#actors/coord/api/zookeeper/config/zoo-cfg.ts';
import { explainUnsupported } from '#actors/coord/api/zookeeper/config/zoo-cfg-keys.ts';
import { parseJaas } from '#actors/coord/api/zookeeper/sasl/jaas.ts';

const read = (path: string) => readFileSync(new URL(`../docs/${path}`, import.meta.url), 'utf8');
const guide = read('integrations/zookeeper.md') + read('integrations/zookeeper-security.md');
const extractCodeBlocks = (language: string) =>
  [...guide.matchAll(/```(\w*)\n([\s\S]*?)```/g)].flatMap(([, name, text]) =>
    name === language ? [text as string] : [],
  );

test('every zoo.cfg parses without ignored lines', () => {
  const files = extractCodeBlocks('properties');
  expect(files.length).toBeGreaterThan(1);
  for (const file of files) expect(parseZooCfg(file).ignored).toEqual([]);
});

test('the JAAS file defines the users that the text mentions', () => {
  const file = extractCodeBlocks('').find((text) => text.startsWith('Server {')) as string;
  const login = parseJaas(file, 'Server');
  expect(login.kind === 'passwords' && [...login.users.keys()]).toEqual(['bob', 'admin']);
});

test('the JAAS file for Kerberos has a key for the server', () => {
  const files = extractCodeBlocks('').filter((text) => text.startsWith('Server {'));
  expect(files.map((file) => parseJaas(file, 'Server').kind)).toEqual(['passwords', 'kerberos']);
});

test('every key in the tables has an effect', () => {
  const tables = guide.split('\n\n').filter((block) => block.startsWith('| zoo.cfg |'));
  const keys = [...tables.join('\n').matchAll(/^\| (.*?) \|/gm)]
    .flatMap(([, cell]) => [...(cell as string).matchAll(/`([A-Za-z][\w.]*)/g)])
    .map(([, key]) => (key as string).replace(/\.$/, ''))
    .filter((key) => !/^superUser\./.test(key));
  expect(keys.length).toBeGreaterThan(25);
  for (const key of keys) {
    expect(zooCfgKeys).toContain(key);
    expect(explainUnsupported(key), key).toBeUndefined();
  }
});

test('the admin commands that it mentions exist', () => {
  const [, list = ''] = /`\/commands` lists all commands, including (.*?)\. /.exec(guide) ?? [];
  for (const [, name] of list.matchAll(/`(\w+)`/g)) expect(adminCommandNames).toContain(name);
  expect(list).not.toBe('');
});
