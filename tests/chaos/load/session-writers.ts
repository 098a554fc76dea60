/**
 * Writers that hold sessions, using the same client as masters. In each step a writer
 * increments its counter znode and creates a child. Every acknowledged write must exist, and the
 * counter must be between the last acknowledged and the last requested value.
 */

import { type CoordSession, connect } from '#actors/client/session/async.ts';
import type { Ports } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { pause } from '../../cluster/harness.ts';
import type { LoadObserver } from '../../cluster/load.ts';

const SESSION_TIMEOUT_MS = 10_000;
const OPEN_TIMEOUT_MS = 20_000;

interface Writer {
  readonly path: string;
  readonly session: CoordSession;
  requested: number;
  acknowledged: number;
  readonly children: string[];
}

export interface SessionWritersOptions {
  readonly name: string;
  readonly writers: number;
  readonly pauseMs: number;
  readonly observer: LoadObserver;
}

export class SessionWriters {
  private readonly options: SessionWritersOptions;
  private readonly writers: Writer[] = [];
  private readonly loops: Promise<void>[] = [];
  private running = true;

  private constructor(options: SessionWritersOptions) {
    this.options = options;
  }

  /** Rejects with MesozooError when no session can be opened. */
  static async start(ports: Ports, options: SessionWritersOptions): Promise<SessionWriters> {
    const load = new SessionWriters(options);
    for (let index = 0; index < options.writers; index += 1) {
      const session = await connect(ports, {
        cluster: 'mz',
        timeoutMs: SESSION_TIMEOUT_MS,
        reopen: true,
        deadlineMs: OPEN_TIMEOUT_MS,
      });
      const path = `/session-${options.name}-${index}`;
      await session.request('create', { path, data: '0' });
      load.writers.push({ path, session, requested: 0, acknowledged: 0, children: [] });
    }
    for (const writer of load.writers) load.loops.push(load.write(writer));
    // `stop` reports a loop's error.
    for (const loop of load.loops) loop.catch(() => undefined);
    return load;
  }

  get acknowledged(): number {
    return this.writers.reduce((sum, { children }) => sum + children.length, 0);
  }

  async stop(): Promise<void> {
    this.running = false;
    await Promise.all(this.loops);
  }

  /** Returns the violations found in the tree. */
  async check(): Promise<string[]> {
    const violations: string[] = [];
    for (const { path, session, requested, acknowledged, children } of this.writers) {
      await session.request('sync', {});
      const { data } = await session.request('get', { path });
      const value = Number(Buffer.from(data ?? '').toString());
      if (value < acknowledged || value > requested)
        violations.push(
          `${path} is ${value}: ${acknowledged} was acknowledged, ${requested} was requested`,
        );
      const present = new Set(await listChildren(session, path));
      const lost = children.filter((name) => !present.has(name));
      if (lost.length > 0)
        violations.push(`${path}: ${lost.length} children are lost (${lost[0]}, …)`);
    }
    return violations;
  }

  /** Deletes the writers' znodes and closes the sessions. */
  async remove(): Promise<void> {
    for (const { path, session } of this.writers) {
      for (;;) {
        const { children } = await session.request('children', { path, limit: 1000 });
        if (children.length === 0) break;
        const operations = children.map((name) => ({
          op: 'delete' as const,
          path: `${path}/${name}`,
        }));
        await session.request('multi', { operations });
      }
      await session.request('delete', { path });
      await session.close();
    }
  }

  private async write(writer: Writer): Promise<void> {
    const { path, session } = writer;
    while (this.running) {
      const number = writer.requested + 1;
      writer.requested = number;
      const startMs = performance.now();
      // Pipelined: a session's writes are applied in the order of the calls.
      const counted = session.request('set', { path, data: String(number) });
      const created = session.request('create', { path: `${path}/${number}` });
      const [set, create] = await Promise.allSettled([counted, created]);
      if (set.status === 'fulfilled') writer.acknowledged = number;
      else rethrowUnlessTransient(set.reason);
      if (create.status === 'fulfilled') writer.children.push(String(number));
      else rethrowUnlessTransient(create.reason);
      if (create.status === 'fulfilled') this.options.observer.onWrite(startMs, performance.now());
      await pause(this.options.pauseMs);
    }
  }
}

/** Rethrows all but transient errors. A session may expire during a long partition. */
function rethrowUnlessTransient(reason: unknown): void {
  const transientCodes = ['SESSION_EXPIRED', 'CONNECTION_LOST', 'TIMEOUT', 'TOO_MANY_REQUESTS'];
  if (!(reason instanceof MesozooError && transientCodes.includes(reason.code))) throw reason;
}

async function listChildren(session: CoordSession, path: string): Promise<string[]> {
  const names: string[] = [];
  for (;;) {
    const after = names.at(-1);
    const page = await session.request('children', { path, ...(after !== undefined && { after }) });
    names.push(...page.children);
    if (!page.more) return names;
  }
}
