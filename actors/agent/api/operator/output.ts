/** What a container writes, as a stream of ProcessIO until it ends. */

import { RECORDIO_TYPE } from '../../../../protocol/mesos/codec/codec.ts';
import type { ContainerId } from '../../../../protocol/tasks/spec/container-info.ts';
import { openRecords } from '../../../shared/http/records.ts';
import type { Console, Reader } from '../../exec/consoles/console.ts';
import { WINDOW_BYTES } from '../stream-slots.ts';
import type { Exchange } from './exchange.ts';

/** Keeps proxies from closing a quiet stream, and finds out a client that has vanished. */
const HEARTBEAT_MS = 30_000;

/** `gone`: the client has left before the end. */
export function streamOutput(
  { context, reply, answerType, wantsRecords }: Exchange,
  id: ContainerId,
  console: Console,
  gone?: () => void,
): void {
  const { clock } = context.ports;
  const release = context.slots.take();
  const endVisit = context.visit(context.consoles.attemptOf(id), () => records.cutOff());
  const records = openRecords(reply, {
    name: 'agent.ProcessIO',
    mediaType: answerType,
    ...(wantsRecords && {
      contentType: RECORDIO_TYPE,
      headers: { 'Message-Content-Type': answerType },
    }),
    drained: () => console.flow(),
    gone: () => {
      close();
      console.removeReader(reader);
      gone?.();
    },
  });
  const beat = () => {
    const heartbeat = { interval: { nanoseconds: HEARTBEAT_MS * 1e6 } };
    if (!reader.isFull())
      records.send({ type: 'CONTROL', control: { type: 'HEARTBEAT', heartbeat } });
    timer = clock.after(HEARTBEAT_MS, beat);
  };
  let timer = clock.after(HEARTBEAT_MS, beat);
  const close = () => {
    timer.cancel();
    release();
    endVisit();
  };
  const reader: Reader = {
    isFull: () => records.waitingBytes >= WINDOW_BYTES,
    output: (stream, bytes) => {
      const type = stream === 'stdout' ? 'STDOUT' : 'STDERR';
      records.send({ type: 'DATA', data: { type, data: Buffer.from(bytes).toString('base64') } });
    },
    ended: () => {
      close();
      records.end();
    },
  };
  console.addReader(reader);
}
