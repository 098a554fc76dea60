/**
 * Maps paths to handlers. As in Mesos the longest known prefix wins: `/slaves/` and `/slaves/x`
 * match `/slaves`.
 */
import type { HttpReply, HttpRequest } from '../../ports/actor.ts';

export interface RoutedRequest extends HttpRequest {
  /** The `path` of its route. */
  readonly route: string;
  /** The authenticated principal. Undefined for an anonymous request. */
  readonly principal: string | undefined;
  /** The user whose permissions apply. Empty on an open route, whose handler must not use it. */
  readonly owner: string;
}

/**
 * If the handler throws a MesozooError before it replies, the response is 400 with the error's
 * message.
 */
export type Handler = (request: RoutedRequest, reply: HttpReply) => void;

export interface Route {
  /** For example `/api/v1/scheduler`. Matches every method. */
  readonly path: string;
  /**
   * The route is not also served under the process name: `/version` exists, `/master/version` does
   * not.
   */
  readonly isGlobal?: boolean;
  /** The route does not match subpaths. */
  readonly isExact?: boolean;
  /**
   * The route needs no password: it reveals nothing about the cluster, or does its own
   * authentication.
   */
  readonly isOpen?: boolean;
  readonly handle: Handler;
}

/** No route is deeper, so a long path costs no more than a short one. */
const DEPTH_MAX = 8;

export class Routes {
  private readonly byPath = new Map<string, Route>();

  /** `processName`: `master` or `slave(1)`. */
  constructor(processName: string, routes: readonly Route[]) {
    for (const route of routes) {
      this.byPath.set(route.path, route);
      if (!route.isGlobal) this.byPath.set(`/${processName}${route.path}`, route);
    }
  }

  find(path: string): Route | undefined {
    const names = path.split('/').filter((name) => name !== '');
    for (let depth = Math.min(names.length, DEPTH_MAX); depth >= 0; depth--) {
      const route = this.byPath.get(`/${names.slice(0, depth).join('/')}`);
      if (route !== undefined && (!route.isExact || depth === names.length)) return route;
    }
    return undefined;
  }
}
