/** Calls to an agent's `/api/v1`, as its clients write them. */
import { toRecord } from '../../../protocol/mesos/codec/recordio.ts';
import type { Answer, Request } from '../answer.ts';

export function call(type: string, payload?: object): Request {
  return { path: '/api/v1', body: { type, [type.toLowerCase()]: payload } };
}

export const inputCall = (input: object) => call('ATTACH_CONTAINER_INPUT', input).body;
export const recordOf = (message: unknown) => toRecord(Buffer.from(JSON.stringify(message)));

export function typed(text: string) {
  return inputCall({
    type: 'PROCESS_IO',
    process_io: { type: 'DATA', data: { type: 'STDIN', data: btoa(text) } },
  });
}

export function resized(columns: number, rows: number) {
  const control = { type: 'TTY_INFO', tty_info: { window_size: { columns, rows } } };
  return inputCall({ type: 'PROCESS_IO', process_io: { type: 'CONTROL', control } });
}

export function attachInput(container_id: object, ...more: unknown[]): Request {
  return {
    path: '/api/v1',
    headers: { 'Content-Type': 'application/recordio', 'Message-Content-Type': 'application/json' },
    body: Buffer.concat([inputCall({ type: 'CONTAINER_ID', container_id }), ...more].map(recordOf)),
  };
}

/** What has come so far. */
export function outputOf(answer: Answer, stream = 'STDOUT'): string {
  return answer
    .events('DATA')
    .map(({ data }) => (data.type === stream ? atob(data.data) : ''))
    .join('');
}
