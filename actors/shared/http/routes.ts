/** Who answers a path. As in Mesos the longest known prefix does: `/slaves/` and `/slaves/x` are `/slaves`. */
import type { HttpReply, HttpRequest } from '../../ports/actor.ts';

export interface RoutedRequest extends HttpRequest {
  /** The `path` of its route. */
  readonly route: string;
  /** Whose password came with it; undefined where none is asked for. */
  readonly principal: string | undefined;
  /** Whose rights it has. On an open route nobody's: what needs none must not look at it. */
  readonly owner: string;
}

/** A MesozooError that it throws before it has answered is answered with 400 and its message. */
export type Handler = (request: RoutedRequest, reply: HttpReply) => void;

export interface Route {
  /** `/api/v1/scheduler`. Every method comes here. */
  readonly path: string;
  /** Is not found below the name of the process: `/version` is, `/master/version` is not. */
  readonly isGlobal?: boolean;
  /** Does not answer for the paths below it. */
  readonly isExact?: boolean;
  /** Needs no password: it tells nothing of the cluster, or asks for a proof of its own. */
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
