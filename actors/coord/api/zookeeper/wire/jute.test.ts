import { expect, test } from 'vitest';
import { ByteView } from '#actors/coord/codec/byte-view.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { JuteReader, JuteWriter } from './jute.ts';

const open = { permissions: 31, scheme: 'world', id: 'anyone' };

function bytesOf(acl: readonly AclEntry[]): Buffer {
  const writer = new JuteWriter();
  writer.acl(acl);
  return writer.take();
}

test.each<[string, readonly AclEntry[]]>([
  ['the open one', [open]],
  ['fewer permissions', [{ ...open, permissions: 1 }]],
  ['another last letter', [{ ...open, id: 'anyona' }]],
  ['a longer id', [{ ...open, id: 'anyone else' }]],
  ['one more entry', [open, { permissions: 1, scheme: 'ip', id: '10.0.0.1' }]],
  ['none', []],
])('an ACL is read as it was written, and no further: %s', (_name, acl) => {
  const reader = new JuteReader(
    new ByteView(Buffer.concat([bytesOf(acl), Buffer.from([0, 0, 0, 7])])),
  );
  expect(reader.acl()).toEqual(acl);
  expect(reader.int()).toBe(7);
});

test('a truncated open ACL is rejected', () => {
  const whole = bytesOf([open]);
  for (let length = 0; length < whole.length; length++)
    expect(() => new JuteReader(new ByteView(whole), 0, length).acl()).toThrow(MesozooError);
});
