/** Builds requests for an agent's `/api/v1`, in the form that Mesos clients send. */
import { toRecord } from '#protocol/mesos/codec/recordio.ts';
import type { Request, TestResponse } from '../http-response.ts';

export function call(type: string, payload?: object): Request {
  return { path: '/api/v1', body: { type, [type.toLowerCase()]: payload } };
}

export const inputCall = (input: object) => call('ATTACH_CONTAINER_INPUT', input).body;
export const encodeRecord = (message: unknown) => toRecord(Buffer.from(JSON.stringify(message)));

export function stdinCall(text: string) {
  return inputCall({
    type: 'PROCESS_IO',
    process_io: { type: 'DATA', data: { type: 'STDIN', data: btoa(text) } },
  });
}

export function resizeCall(columns: number, rows: number) {
  const control = { type: 'TTY_INFO', tty_info: { window_size: { columns, rows } } };
  return inputCall({ type: 'PROCESS_IO', process_io: { type: 'CONTROL', control } });
}

export function attachInput(container_id: object, ...more: unknown[]): Request {
  return {
    path: '/api/v1',
    headers: { 'Content-Type': 'application/recordio', 'Message-Content-Type': 'application/json' },
    body: Buffer.concat(
      [inputCall({ type: 'CONTAINER_ID', container_id }), ...more].map(encodeRecord),
    ),
  };
}

/** Returns the output received so far on one stream. */
export function readOutput(response: TestResponse, stream = 'STDOUT'): string {
  return response
    .events('DATA')
    .map(({ data }) => (data.type === stream ? atob(data.data) : ''))
    .join('');
}
