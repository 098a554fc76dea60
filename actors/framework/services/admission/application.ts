/** Admits several services as a whole: either all of them are accepted, or nothing changes. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { addResources, NOTHING } from '#protocol/resources/resources.ts';
import { collectDependencies, sortByDependencies } from '#protocol/services/dependency-order.ts';
import { listDomains } from '#protocol/services/ports.ts';
import { type ServiceSpec, splitSpec } from '#protocol/services/service-spec.ts';
import type { ServicePlan } from '#protocol/services/service-views.ts';
import type { ServiceSchedules } from '#protocol/services/spec/commands.ts';
import type { TaskTemplate } from '../model/contract.ts';
import { getTargetVersion } from '../model/records.ts';
import { lookUpIn, type SettingsLookup } from '../needs/links.ts';
import { checkUnlistedWriters, listMembers } from '../needs/membership.ts';
import { RESOURCE_NAMES, ROUNDING } from '../placement/group-room.ts';
import type { Deps } from '../store/deps.ts';
import { collectErrors, listObstacles, readSpec } from './checks.ts';
import { checkDomains } from './domains.ts';
import { listHostPorts, usesPort } from './host-ports.ts';
import { checkShares } from './shares.ts';
import { checkVolumesTogether } from './volume-checks.ts';

export type Payloads = ReadonlyMap<string, TaskTemplate['payload']>;

export class Application {
  /** Each service comes after its dependencies. */
  readonly specs: readonly ServiceSpec[];
  private readonly deps: Deps;
  private readonly caller: Caller;
  /** Finds the settings that a service would have after the request. */
  private readonly lookUp: SettingsLookup;
  /** The existing services whose instances may need other room than they have. */
  private readonly resized: readonly string[];

  constructor(deps: Deps, specs: readonly ServiceSpec[], caller: Caller) {
    const settings = new Map(specs.map((spec) => [spec.name, splitSpec(spec).settings]));
    this.deps = deps;
    this.caller = caller;
    this.lookUp = (name) => settings.get(name) ?? lookUpIn(deps.store)(name);
    this.specs = sortByDependencies([...settings.keys()], this.getDependencies).map(
      (name) => specs.find((spec) => spec.name === name)!,
    );
    this.resized = specs.filter((spec) => isResized(deps, spec)).map(({ name }) => name);
  }

  /** Returns the services of the request on which this one depends, also indirectly. */
  listPredecessors(name: string): string[] {
    const dependencies = collectDependencies(name, this.getDependencies);
    return this.specs.map((spec) => spec.name).filter((one) => dependencies.has(one));
  }

  /** Throws the first obstacle, with a message that begins with `services.<name>`. */
  requireDeployable(payloads?: Payloads): void {
    for (const spec of this.specs)
      forService(spec.name, () => {
        const [error] = this.listObstacles(spec, payloads?.get(spec.name));
        if (error !== undefined) throw error;
      });
  }

  /** Throws NOT_ALLOWED. */
  listObstacles(spec: ServiceSpec, payload?: TaskTemplate['payload']): MesozooError[] {
    const { definition, owner, count } = readSpec(this.deps, spec, this.caller);
    const errors = [
      ...this.findConflicts(spec, owner),
      ...listObstacles(this.deps, { ...definition, payload }, owner, count, {
        lookUp: this.lookUp,
        releasing: this.resized.filter((name) => !this.listPredecessors(name).includes(spec.name)),
      }),
    ];
    if (errors.length > 0 || !spec.volumes?.length) return errors;
    const earlier = this.specs
      .slice(0, this.specs.indexOf(spec))
      .filter(({ volumes }) => volumes?.length)
      .map((one) => readSpec(this.deps, one, this.caller));
    const listed = this.specs.map(({ name }) => name);
    return collectErrors([
      () => checkUnlistedWriters(this.deps.store, definition.settings, listed),
      () => checkVolumesTogether(this.deps, earlier, { definition, owner, count }),
    ]);
  }

  /** Marks each plan whose added instances fit alone, but not beside those of the plans before it. */
  addUpCapacity(plans: readonly ServicePlan[]): ServicePlan[] {
    const { serviceHost, tasks } = this.deps;
    // What stops, or is replaced by something smaller, may make the room.
    if (plans.some(({ instances }) => instances.stop.length + instances.replace.length > 0))
      return [...plans];
    const free = {
      ...serviceHost
        .listAgents([])
        .map((agent) => agent.free)
        .reduce(addResources, NOTHING),
    };
    return plans.map((plan, at) => {
      const { resources } = tasks.getDemand(splitSpec(this.specs[at]!).task);
      const { length } = plan.instances.start;
      for (const name of RESOURCE_NAMES) free[name] -= length * (resources[name] ?? 0);
      const missing = RESOURCE_NAMES.find((name) => resources[name] && free[name] < -ROUNDING);
      if (!plan.fits || length === 0 || missing === undefined) return plan;
      const capacity = `the services of the file together need more ${missing} than is free: request less, or add agents`;
      return { ...plan, fits: false, capacity };
    });
  }

  /** Throws as `DeclaredSchedules.prepare`, or NOT_ALLOWED. */
  prepareSchedules(declared: ServiceSchedules) {
    const { deps, caller } = this;
    // A service that has left the file stays, but its schedules have left the file too.
    const applications = new Set(this.specs.map(({ application }) => application));
    const members = [...applications].flatMap((one) => listMembers(deps.store, one));
    const scope = new Map(
      members.map((one) => [
        one.name,
        { owner: one.owner, queue: getTargetVersion(one).request.queue },
      ]),
    );
    for (const spec of this.specs)
      scope.set(spec.name, { owner: readSpec(deps, spec, caller).owner, queue: spec.queue });
    return deps.schedules.prepare(scope, declared, caller);
  }

  /** Encrypts the services one after another, and calls `next`, now or later. */
  seal(next: (payloads: Payloads) => void, refuse: (error: MesozooError) => void): void {
    const payloads = new Map<string, TaskTemplate['payload']>();
    const sealNext = () => {
      const spec = this.specs[payloads.size];
      if (spec === undefined) return next(payloads);
      const { task, owner } = forService(spec.name, () => readSpec(this.deps, spec, this.caller));
      const onSealed = ({ payload }: TaskTemplate) => {
        payloads.set(spec.name, payload);
        sealNext();
      };
      this.deps.tasks.seal({ request: task, owner }, onSealed, refuse);
    };
    sealNext();
  }

  private readonly getDependencies = (name: string) => this.lookUp(name)?.dependsOn ?? [];

  /** Yields what only the services together violate. */
  private *findConflicts(spec: ServiceSpec, owner: string): Generator<MesozooError> {
    const earlier = this.specs.slice(0, this.specs.indexOf(spec));
    for (const port of listHostPorts(this.lookUp(spec.name)!)) {
      const holder = earlier.find(({ name }) => usesPort(this.lookUp(name)!, port));
      if (holder !== undefined)
        yield new MesozooError(
          'PORT_IN_USE',
          `${port.field}: the service ${holder.name} has port ${port.port} too: choose another port`,
        );
    }
    if (earlier.length === 0) return;
    const specs = [...earlier, spec];
    const settings = specs.map(({ name }) => this.lookUp(name)!);
    yield* collectErrors([
      () => checkShares(this.deps, owner, specs),
      () => listDomains(settings.at(-1)!).length > 0 && checkDomains(this.deps, owner, settings),
    ]);
  }
}

function isResized({ store }: Deps, spec: ServiceSpec): boolean {
  const service = store.services.get(spec.name);
  if (service === undefined) return false;
  const describe = ({ resources, constraints, queue, exclusive }: TaskTemplate['request']) =>
    JSON.stringify([resources, constraints, queue, exclusive]);
  return (
    (spec.count ?? service.count) !== service.count ||
    describe(splitSpec(spec).task) !== describe(getTargetVersion(service).request)
  );
}

/** Runs `action`, and puts the name of the service before the message of its error. */
export function forService<Result>(name: string, action: () => Result): Result {
  try {
    return action();
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    throw new MesozooError(error.code, `services.${name}: ${error.message}`, { cause: error });
  }
}
