/** Streams a container's output as ProcessIO records until it exits. */

import { openRecords } from '#actors/shared/http/record-stream.ts';
import { RECORDIO_TYPE } from '#protocol/mesos/codec/codec.ts';
import type { ContainerId } from '#protocol/tasks/spec/container-info.ts';
import type { Console, Reader } from '../../exec/console.ts';
import { WINDOW_BYTES } from '../context/stream-slots.ts';
import type { Exchange } from './exchange.ts';

/** Heartbeats keep proxies from closing an idle stream, and detect a vanished client. */
const HEARTBEAT_MS = 30_000;

/** `gone` is called if the client disconnects before the container exits. */
export function streamOutput(
  { context, reply, responseType, wantsRecords }: Exchange,
  id: ContainerId,
  console: Console,
  gone?: () => void,
): void {
  const { clock } = context.ports;
  const release = context.slots.acquire(context.caller);
  const endSession = context.beginSession(context.consoles.findAttemptId(id), () =>
    records.abort(),
  );
  const records = openRecords(reply, {
    name: 'agent.ProcessIO',
    mediaType: responseType,
    ...(wantsRecords && {
      contentType: RECORDIO_TYPE,
      headers: { 'Message-Content-Type': responseType },
    }),
    drained: () => console.flow(),
    gone: () => {
      close();
      console.removeReader(reader);
      gone?.();
    },
  });
  const sendHeartbeat = () => {
    const heartbeat = { interval: { nanoseconds: HEARTBEAT_MS * 1e6 } };
    if (!reader.isFull())
      records.send({ type: 'CONTROL', control: { type: 'HEARTBEAT', heartbeat } });
    timer = clock.after(HEARTBEAT_MS, sendHeartbeat);
  };
  let timer = clock.after(HEARTBEAT_MS, sendHeartbeat);
  const close = () => {
    timer.cancel();
    release();
    endSession();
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
