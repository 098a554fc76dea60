/**
 * Dependencies and znode operations shared by all recipes. The operations retry transient errors.
 */
import { isTransient, MesozooError } from '#protocol/core/errors.ts';
import { parentPath } from '#protocol/znodes/paths.ts';
import type { ZnodeReplies, ZnodeRequest, ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import type { Ports } from '../../ports/actor.ts';
import type { CoordClient, Result } from '../contract.ts';
export interface RecipeDeps {
  readonly client: CoordClient;
  readonly clock: Ports['clock'];
  readonly random: Ports['random'];
  readonly log: Ports['log'];
  readonly inspection?: Ports['inspection'];
}

const RETRY_MS = 200;

/**
 * Retries a request until it succeeds, fails permanently, or the session is closed. Use it only for
 * requests that are safe to repeat, such as reads and deletes (a repeated delete returns NO_NODE).
 */
export function requestWithRetry<Name extends ZnodeRequestName>(
  deps: RecipeDeps,
  name: Name,
  request: ZnodeRequest<Name>,
  done: (result: Result<ZnodeReplies[Name]>) => void,
): void {
  deps.client.request(name, request, (result) => {
    // REPLY_EXPIRED answers a resent write that was applied, but whose reply the quorum no longer
    // stores. Repeating the request tells us the result.
    const shouldRetry =
      !result.ok &&
      (isTransient(result.error) || result.error.code === 'REPLY_EXPIRED') &&
      deps.client.state !== 'closed';
    if (!shouldRetry) done(result);
    else deps.clock.after(RETRY_MS, () => requestWithRetry(deps, name, request, done));
  });
}

/**
 * Deletes a znode regardless of its version. A missing znode or an expired session is not an error.
 */
export function deleteNode(
  deps: RecipeDeps,
  path: string,
  done: () => void = () => undefined,
): void {
  requestWithRetry(deps, 'delete', { path }, (result) => {
    if (!result.ok && result.error.code !== 'NO_NODE' && result.error.code !== 'SESSION_EXPIRED')
      deps.log.warn('failed to delete znode', { path, error: result.error });
    done();
  });
}

/** Creates a persistent znode and any missing ancestors, like `mkdir -p`. */
export function ensurePath(
  deps: RecipeDeps,
  path: string,
  done: (error: MesozooError | undefined) => void,
): void {
  if (path === '/') {
    deps.clock.after(0, () => done(undefined));
    return;
  }
  requestWithRetry(deps, 'create', { path }, (result) => {
    if (result.ok || result.error.code === 'NODE_EXISTS') done(undefined);
    else if (result.error.code !== 'NO_NODE') done(result.error);
    else
      ensurePath(deps, parentPath(path), (error) => {
        if (error === undefined) ensurePath(deps, path, done);
        else done(error);
      });
  });
}

/**
 * Creates an ephemeral znode and any missing ancestors. Fails with NODE_EXISTS if another session
 * owns it.
 */
export function createEphemeral(
  deps: RecipeDeps,
  node: Pick<ZnodeRequest<'create'>, 'path' | 'data' | 'acl'>,
  done: (result: Result<{ readonly czxid: number }>) => void,
): void {
  const { path } = node;
  requestWithRetry(deps, 'create', { ...node, ephemeral: true }, (result) => {
    if (result.ok) done({ ok: true, value: result.value.stat });
    else if (result.error.code === 'NO_NODE')
      ensurePath(deps, parentPath(path), (error) => {
        if (error === undefined) createEphemeral(deps, node, done);
        else done({ ok: false, error });
      });
    else if (result.error.code !== 'NODE_EXISTS') done(result);
    // The znode may be ours, created by an attempt whose reply was lost.
    else
      requestWithRetry(deps, 'exists', { path }, (found) => {
        // NO_AUTH means that the znode is not ours: we could read our own.
        if (!found.ok) done(found.error.code === 'NO_AUTH' ? result : found);
        // The znode has been deleted since our create failed.
        else if (found.value.stat === undefined) createEphemeral(deps, node, done);
        else if (found.value.stat.ephemeralOwner !== deps.client.session) done(result);
        else done({ ok: true, value: found.value.stat });
      });
  });
}

/** Lists all children, reading page by page. Returns an empty list if the znode does not exist. */
export function listChildren(
  deps: RecipeDeps,
  path: string,
  done: (result: Result<readonly string[]>) => void,
  before: readonly string[] = [],
): void {
  const after = before.at(-1);
  const request = { path, ...(after !== undefined && { after }) };
  requestWithRetry(deps, 'children', request, (result) => {
    if (!result.ok) {
      if (result.error.code === 'NO_NODE') done({ ok: true, value: [] });
      else done(result);
      return;
    }
    const names = [...before, ...result.value.children];
    if (result.value.more) listChildren(deps, path, done, names);
    else done({ ok: true, value: names });
  });
}

export function toBytes(data: string | Uint8Array): Uint8Array {
  return typeof data === 'string' ? new TextEncoder().encode(data) : data;
}

export function toText(data: Uint8Array): string {
  return new TextDecoder().decode(data);
}

/** The error for an operation that was pending when the application closed the session. */
export function sessionClosedError(): MesozooError {
  return new MesozooError('UNAVAILABLE', 'the session is closed');
}

export function badRequest(text: string): Result<never> {
  return { ok: false, error: new MesozooError('BAD_REQUEST', text) };
}
