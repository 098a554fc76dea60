import { expect, it } from 'vitest';
import { commandUris, parseUri, urisRequest } from './uris.ts';

it.each([
  ['https://host/a/b%20c.tgz?token=1#x', 'http', 'https://host/a/b%20c.tgz?token=1#x', 'b c.tgz'],
  ['file:///data/a%20b', 'file', '/data/a b', 'a b'],
  ['file://localhost/100%', 'file', '/100%', '100%'],
  ['/data/a%20b', 'file', '/data/a%20b', 'a%20b'],
  ['znode:///app/config', 'znode', '/app/config', 'config'],
])('%s is accepted', (uri, kind, location, name) => {
  expect(parseUri(uri)).toEqual({ kind, location, name });
});

it.each([
  ...[
    '',
    'ftp://host/a',
    'a/b',
    'file://host/a',
    'http://',
    'http://host/',
    '/a/stdout',
    '/a/..',
  ].map((value) => ({ value })),
  ...['../a', '/a', 'stderr/a', ''].map((name) => ({ value: '/a', name })),
  { value: '/a', checksum: 'sha256:12' },
])('%j is refused', ({ name, ...rest }: { value: string; name?: string }) => {
  expect(urisRequest.safeParse([{ ...rest, outputFile: name }]).success).toBe(false);
  expect(commandUris.safeParse([{ ...rest, output_file: name }]).success).toBe(false);
});
