/**
 * An integer counter stored as text in one znode (kazoo's Counter) and updated by compare-and-set
 * on its version. Each update is applied exactly once, unless its reply is lost together with the
 * session; that case is reported as an indefinite error.
 */
import { parentPath } from '#protocol/znodes/paths.ts';
import type { Result } from '../contract.ts';
import {
  badRequest,
  ensurePath,
  type RecipeDeps,
  requestWithRetry,
  toBytes,
  toText,
} from './common.ts';

const RETRY_MAX_MS = 100;

export class Counter {
  private readonly deps: RecipeDeps;
  private readonly path: string;

  constructor(deps: RecipeDeps, path: string) {
    this.deps = deps;
    this.path = path;
  }

  /** Returns 0 if the znode does not exist, and BAD_REQUEST if it does not contain an integer. */
  get(done: (result: Result<number>) => void): void {
    requestWithRetry(this.deps, 'get', { path: this.path }, (result) => {
      if (result.ok) done(parseInteger(result.value.data as Uint8Array, this.path));
      else if (result.error.code === 'NO_NODE') done({ ok: true, value: 0 });
      else done(result);
    });
  }

  /** Calls `done` with the new value. */
  add(delta: number, done: (result: Result<number>) => void): void {
    this.tryToAdd(delta, 1, done);
  }

  private tryToAdd(delta: number, attempts: number, done: (result: Result<number>) => void): void {
    const retry = () => {
      // Randomized exponential backoff. One of the competing writers always succeeds.
      const waitMs = this.deps.random.next() * Math.min(RETRY_MAX_MS, 2 ** attempts);
      this.deps.clock.after(waitMs, () => this.tryToAdd(delta, attempts + 1, done));
    };
    requestWithRetry(this.deps, 'get', { path: this.path }, (found) => {
      if (!found.ok) {
        if (found.error.code === 'NO_NODE') this.create(retry, done);
        else done(found);
        return;
      }
      const before = parseInteger(found.value.data as Uint8Array, this.path);
      if (!before.ok) {
        done(before);
        return;
      }
      const value = before.value + delta;
      if (!Number.isSafeInteger(value)) {
        done(badRequest(`${before.value} + ${delta} is not a safe integer`));
        return;
      }
      const { version } = found.value.stat;
      const request = { path: this.path, data: toBytes(String(value)), version };
      this.deps.client.request('set', request, (result) => {
        if (result.ok) done({ ok: true, value });
        else if (result.error.code === 'BAD_VERSION' || result.error.code === 'NO_NODE') retry();
        else done(result);
      });
    });
  }

  private create(retry: () => void, done: (result: Result<number>) => void): void {
    ensurePath(this.deps, parentPath(this.path), (error) => {
      if (error !== undefined) {
        done({ ok: false, error });
        return;
      }
      requestWithRetry(this.deps, 'create', { path: this.path, data: '0' }, (result) => {
        if (result.ok || ['NODE_EXISTS', 'NO_NODE'].includes(result.error.code)) retry();
        else done(result);
      });
    });
  }
}

function parseInteger(data: Uint8Array, path: string): Result<number> {
  const text = toText(data).trim();
  const value = text === '' ? 0 : Number(text);
  return Number.isSafeInteger(value)
    ? { ok: true, value }
    : badRequest(`${path} does not contain an integer`);
}
