import { setImmediate as nextTurn } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import type { HttpHead, HttpResponse, HttpStreamHandlers } from '../../actors/ports/actor.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { limits } from '../../protocol/core/limits.ts';
import { silentLog } from '../../runtime/basics/silent-log.ts';
import { Downloads } from './downloads.ts';

const MIB = 1024 * 1024;
const file = { taskId: 't', rank: 0, name: 'a', path: 'a' };
const output = { taskId: 't', rank: 0, name: 'a', attempt: 2, stream: 'stdout' };

function createLab(size: number) {
  const content = Buffer.alloc(size, 'seven b');
  const expiries: (() => void)[] = [];
  const lab = {
    content,
    expiries,
    readBytes: 0,
    droppedBytes: 0,
    hasGrant: false,
    mayHaveGap: false,
    calls: new Set<string>(),
  };
  const refusals = new Map<string, MesozooError>();
  const call = async (name: string, range: { offset: number; length: number }) => {
    lab.calls.add(name);
    if (refusals.has(name)) throw refusals.get(name);
    if (name === 'task.files') return { agentId: 'a1', grant: 'g' };
    const offset = Math.max(range.offset, lab.droppedBytes);
    const data = lab.content.subarray(offset, offset + range.length);
    lab.readBytes += data.length;
    const access = lab.hasGrant ? { agentId: 'a1', grant: 'g' } : undefined;
    return { data, offset, size, crc32: crc32(data), access, mayHaveGap: lab.mayHaveGap };
  };
  const downloads = new Downloads({
    log: silentLog,
    clock: { after: (_: number, run: () => void) => expiries.push(run) } as never,
    requests: {
      createCaller: () => call as never,
      getHolder: async (name) => ({ name, allowance: 'share' }),
    },
  });
  const prepare = (body: object, owner = 'ada') => downloads.prepare({ owner, address: '' }, body);
  /** The browser takes nothing until `drain`. */
  const get = ({ path }: { path: string }) => {
    const parts: Uint8Array[] = [];
    let outcome = 'open';
    let handlers: HttpStreamHandlers;
    let head: HttpHead;
    const stream = (given: HttpHead, givenHandlers: HttpStreamHandlers) => {
      [head, handlers] = [given, givenHandlers];
      const close = (how: string) => () => (outcome = how);
      const write = (bytes: Uint8Array) => parts.push(bytes);
      return { waitingBytes: 1, write, end: close('complete'), abort: close('aborted') };
    };
    const refuse = ({ status }: HttpResponse) => (outcome = String(status));
    const sent = downloads.send(path.split('=')[1]!, Object.assign(refuse, { stream }));
    const drain = async () => {
      for (; outcome === 'open'; await nextTurn()) handlers.drained!();
      return { outcome, body: Buffer.concat(parts), head };
    };
    return { sent, drain, leave: () => handlers.gone() };
  };
  return Object.assign(lab, { refusals, prepare, get });
}

test('reads only as fast as the browser takes the bytes, and sends each once', async () => {
  const lab = createLab(8 * MIB);
  const { drain } = lab.get(await lab.prepare({ ...file, name: 'ä "x";\r\n*.html' }));
  for (let turn = 0; turn < 50; turn++) await nextTurn();
  expect(lab.readBytes).toBeLessThan(1.5 * MIB);
  const { outcome, body, head } = await drain();
  expect([outcome, body.equals(lab.content)]).toEqual(['complete', true]);
  expect(head).toMatchObject({
    contentType: 'application/octet-stream',
    headers: {
      'content-disposition': "attachment; filename*=UTF-8''%C3%A4%20%22x%22%3B%0D%0A%2a.html",
    },
  });
});

test.each([true, false])('sends the retained output, with a grant: %s', async (hasGrant) => {
  const lab = Object.assign(createLab(MIB), { droppedBytes: 1001, hasGrant });
  const ticket = await lab.prepare(output);
  lab.calls.clear();
  const { outcome, body } = await lab.get(ticket).drain();
  expect([ticket.from, outcome]).toEqual([1001, 'complete']);
  expect(body.equals(lab.content.subarray(1001))).toBe(true);
  expect([...lab.calls]).toEqual([hasGrant ? 'task.at.files-a1' : 'task.output']);
});

test.each([true, false])('refuses output with a gap, with a grant: %s', async (hasGrant) => {
  const lab = Object.assign(createLab(MIB), { mayHaveGap: true, hasGrant });
  await expect(lab.prepare(output)).rejects.toThrow('a part of this output may be missing');
});

test("an agent's refusal of the grant is an error", async () => {
  const lab = Object.assign(createLab(MIB), { hasGrant: true });
  lab.refusals.set('task.at.files-a1', new MesozooError('BAD_REQUEST', 'the cause'));
  await expect(lab.prepare(output)).rejects.toThrow('the cause');
});

test.each<[string, object, (lab: ReturnType<typeof createLab>) => unknown]>([
  ['truncated', file, (lab) => Object.assign(lab, { content: lab.content.subarray(0, 2 * MIB) })],
  ['deleted', file, (lab) => lab.refusals.set('task.at.files-a1', new MesozooError('NO_FILE'))],
  ['rotated', { ...output, attempt: 1 }, (lab) => Object.assign(lab, { droppedBytes: 3 * MIB })],
])('aborts the response if its source is %s', async (_, request, lose) => {
  const lab = createLab(4 * MIB);
  const { drain } = lab.get(await lab.prepare(request));
  lose(lab);
  expect((await drain()).outcome).toBe('aborted');
});

test('a ticket works once and expires, and a user has a share of the downloads', async () => {
  const lab = createLab(MIB);
  const tickets = [];
  while (tickets.length < limits.webUiDownloads / 2) tickets.push(await lab.prepare(file));
  await expect(lab.prepare(file)).rejects.toThrow("one user's share");
  const left = lab.get(tickets[0]!);
  await nextTurn();
  left.leave();
  await left.sent;
  lab.expiries[1]!();
  for (const ticket of tickets.slice(0, 2))
    expect((await lab.get(ticket).drain()).outcome).toBe('404');
  for (const owner of ['ada', 'ada', 'bob']) await lab.prepare(file, owner);
});
