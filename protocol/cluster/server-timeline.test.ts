import { expect, it } from 'vitest';
import type { ServerEvent } from './server-events.ts';
import { formatServerName } from './server-names.ts';
import { buildTimeline } from './server-timeline.ts';

const period = (
  kind: ServerEvent['kind'],
  coord: number,
  atMs: number,
  lastedMs?: number,
): ServerEvent => ({
  kind,
  server: `coord-${coord}`,
  atMs,
  ...(lastedMs === undefined ? { isOngoing: true } : { lastedMs }),
});

it.each<[string, ServerEvent[], string[]]>([
  [
    'two pauses in a row stay two',
    [period('paused', 2, 0, 400), period('paused', 3, 5, 400), period('paused', 3, 900, 300)],
    ['Writes paused for 0.4s at coord-2 and coord-3', 'Writes paused for 0.3s at coord-3'],
  ],
  [
    "an isolated coord's pause is not that of the others",
    [period('paused', 3, 0, 3_600_000), period('paused', 1, 100, 400)],
    ['Writes paused for 1h at coord-3', 'Writes paused for 0.4s at coord-1'],
  ],
  [
    'a stopped NATS server is the cause of a pause',
    [1, 2].flatMap((id) => [
      period('paused', id, id, 21_000),
      period('disconnected', id, 3_000, 17_000),
    ]),
    [
      'Writes paused for 21s at coord-1 and coord-2, because NATS was unreachable',
      'NATS was unreachable for 17s from coord-1 and coord-2',
    ],
  ],
  [
    'a reconnect during a long pause is not its cause',
    [period('paused', 1, 0, 60_000), period('disconnected', 1, 29_950, 100)],
    ['Writes paused for 1m at coord-1', 'coord-1 reconnected to NATS'],
  ],
  [
    'a coord that two leaders miss is listed once',
    [period('silent', 3, 0), period('silent', 3, 60_000), period('silent', 4, 60_000, 9_000)],
    [
      'coord-3 does not answer the leading coord',
      'coord-4 did not answer the leading coord for 9.0s',
    ],
  ],
  [
    'a period whose recorder has exited has no duration',
    [{ kind: 'paused', server: 'coord-1', atMs: 0 }],
    ['Writes paused at coord-1'],
  ],
])('%s', (_, events, messages) => {
  const timeline = buildTimeline([{ kind: 'coord', server: '', process: '', events }]);
  expect(timeline.map(({ message }) => message)).toEqual(messages);
});

it.each([
  ['master-1-0123abcd', undefined, 'master-1'],
  ['master-1-0123abcd', '_first', 'master-1'],
  ['master-1-0123abcd', 'gpu-1', 'master-1 on gpu-1'],
  ['coord-4', 'gpu-1', 'coord-4'],
])('the process %s on %s is the server %s', (process, host, server) => {
  expect(formatServerName(process, host)).toBe(server);
});
