/**
 * Connects the services with the instances of the ingress (docs/design/services.md#the-ingress).
 * Routes reach them as a configuration key, and their state comes back as the file `report` of
 * their sandboxes.
 */

import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { parseChecked, record } from '#protocol/core/checks.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { type IngressReport, ingressReport, ROUTES_KEY } from '#protocol/services/ingress.ts';
import type { ServiceRegistry } from '../discovery/registry.ts';
import {
  getTargetVersion,
  getVersion,
  isRetired,
  listInstances,
  type Service,
} from '../model/records.ts';
import type { Deps } from '../store/deps.ts';
import { buildRoutingTable, mapDomains } from './routes.ts';
import { findIngress, getIngressSettings, listIngressHosts } from './spec.ts';
import type { IngressState } from './views.ts';

const POLL_INTERVAL_MS = 2000;

export class IngressController {
  private readonly deps: Deps;
  private readonly registry: ServiceRegistry;
  /** By the id of the instance's task. */
  private readonly reports = new Map<string, IngressReport>();
  /** The tasks whose agents have not answered yet. */
  private readonly asked = new Set<string>();
  private polledAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: Deps, registry: ServiceRegistry) {
    this.deps = deps;
    this.registry = registry;
  }

  /** Call after services have been reconciled, which happens at least every second. */
  update(): void {
    const ingress = findIngress(this.deps.store);
    if (ingress === undefined) return;
    try {
      this.publishRoutes();
    } catch (error) {
      // The table of configuration keys is full, which is a problem of its own. We keep trying.
      if (!(error instanceof MesozooError)) throw error;
    }
    const nowMs = this.deps.ports.clock.monotonicMs();
    if (nowMs - this.polledAtMs < POLL_INTERVAL_MS) return;
    this.polledAtMs = nowMs;
    this.pollReports(ingress);
  }

  /** Overwrites whatever anybody else has put into the key. Throws QUOTA_EXCEEDED. */
  publishRoutes(): void {
    const { store, ports, afterCommit } = this.deps;
    const ingress = findIngress(store);
    const value = JSON.stringify(buildRoutingTable(store, ingress));
    const [current] = store.config.listVersions(ROUTES_KEY);
    if (current?.value === value && current.owner === LOCAL_USER) return;
    const version = (current?.version ?? 0) + 1;
    const origin = { owner: LOCAL_USER, author: LOCAL_USER, atMs: ports.clock.wallMs() };
    store.config.add({ key: ROUTES_KEY, value, version, ...origin }, store.listPinned(), 'all');
    afterCommit(() => this.registry.publishConfig(ROUTES_KEY, value));
    if (ingress !== undefined) store.changed.add(ingress);
  }

  getState(): IngressState {
    const { store, serviceHost } = this.deps;
    const ingress = findIngress(store);
    const hostnames = new Map(
      ingress && serviceHost.catalog.listReports().map((one) => [one.agentId, one.hostname]),
    );
    const instances = (ingress ? listInstances(ingress) : []).filter((one) => !isRetired(one));
    const hosts = listIngressHosts(ingress).map((host) => {
      const instance = instances.find(
        ({ location }) =>
          location && [location.agentId, hostnames.get(location.agentId)].includes(host),
      );
      const report = instance && this.reports.get(instance.taskId!);
      // An instance of earlier settings is about to be replaced, and its fault may have gone with them.
      const isOutdated =
        report?.fault &&
        getVersion(ingress!, instance!.version).taskHash !== getTargetVersion(ingress!).taskHash;
      return { host, report: isOutdated ? undefined : report };
    });
    // A new leader does not know the agents yet.
    const isAbsent = ingress === undefined || (serviceHost.isSettled() && instances.length === 0);
    return { hosts, isAbsent, routes: mapDomains(store), settings: getIngressSettings(ingress) };
  }

  private pollReports(ingress: Service): void {
    const { tasks } = this.deps;
    const running = listInstances(ingress).flatMap(({ taskId }) =>
      taskId !== undefined && tasks.get(taskId)?.state === 'TASK_RUNNING' ? taskId : [],
    );
    for (const taskId of this.reports.keys())
      if (!running.includes(taskId)) this.reports.delete(taskId);
    for (const taskId of running.filter((one) => !this.asked.has(one))) {
      this.asked.add(taskId);
      tasks.readReport(taskId, (text) => {
        this.asked.delete(taskId);
        const { data } = ingressReport.safeParse(parseChecked(text, record({})));
        // A read that fails says nothing new, and must not look like a repair.
        if (data !== undefined) this.reports.set(taskId, data);
      });
    }
  }
}
