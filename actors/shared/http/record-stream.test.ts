import { expect, test, vi } from 'vitest';
import { JSON_TYPE } from '#protocol/mesos/codec/codec.ts';
import { RecordStream } from './record-stream.ts';

test('one record may have any size; a client whose other unread bytes exceed the limit is disconnected', () => {
  const unread = {
    waitingBytes: 0,
    end: vi.fn(),
    abort: vi.fn(),
    write(bytes: Uint8Array) {
      unread.waitingBytes += bytes.length;
    },
  };
  const records = new RecordStream(unread, {
    name: 'master.Event',
    mediaType: JSON_TYPE,
    waitingBytesMax: () => 100,
    gone: vi.fn(),
  });
  for (const bytes of [60, 5000, 40]) records.sendRecord(new Uint8Array(bytes));
  expect(unread.abort).not.toHaveBeenCalled();
  records.send({ type: 'HEARTBEAT' });
  expect(unread.abort).toHaveBeenCalledOnce();
  expect(unread.waitingBytes).toBe(5100);
});
