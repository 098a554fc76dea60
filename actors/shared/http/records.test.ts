import { expect, test, vi } from 'vitest';
import { JSON_TYPE } from '../../../protocol/mesos/codec/codec.ts';
import { RecordStream } from './records.ts';

test('one record may have any size; who leaves more than the bound unread beside it is cut off', () => {
  const unread = {
    waitingBytes: 0,
    end: vi.fn(),
    cutOff: vi.fn(),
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
  expect(unread.cutOff).not.toHaveBeenCalled();
  records.send({ type: 'HEARTBEAT' });
  expect(unread.cutOff).toHaveBeenCalledOnce();
  expect(unread.waitingBytes).toBe(5100);
});
