/**
 * Holds services with their versions and instances, advances their statecharts, and persists them.
 *
 * The writes of a turn may be split into several multis. A record is therefore created after the
 * records that it refers to, and deleted before them, so that every prefix of the writes is valid.
 */

import type { WriteGroup } from '#actors/client/system/bundled-framework.ts';
import { TreeReader } from '#actors/client/tree-reader.ts';
import type { PersistedChart } from '#actors/core/shared-chart.ts';
import { hasPrivateFields } from '#actors/shared/auth/private-fields.ts';
import { measureEncrypted } from '#actors/shared/auth/record-cipher.ts';
import { toCanonicalJson } from '#actors/shared/canonical-json.ts';
import { upgradeVersion, VERSION_FORMAT } from '#formats/services.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import {
  type DeploymentEvent,
  deploymentChart,
  type InstanceEvent,
  instanceChart,
  type ServiceEvent,
  serviceChart,
} from '../model/charts.ts';
import type { ServiceDeps } from '../model/contract.ts';
import { hashTask, isSameDefinition } from '../model/definitions.ts';
import {
  countEvent,
  type Definition,
  type Deployment,
  getDeployment,
  type Instance,
  listInstances,
  type Service,
  type StopReason,
  type Version,
} from '../model/records.ts';
import { ConfigStore } from './config-store.ts';
import { EndStore } from './end-store.ts';
import { inspectServices } from './inspection.ts';
import { RecordDirectory } from './record-directory.ts';
import { configRecord, instanceRecord, serviceRecord, versionRecord } from './record-schemas.ts';
import type { DeferredPut } from './write-order.ts';

const TASK_END_EVENTS: readonly InstanceEvent[] = ['TASK_ENDED', 'CRASHED', 'COMPLETED', 'FAILED'];

export class ServiceStore {
  readonly config = new ConfigStore();
  readonly ends = new EndStore();
  readonly services = new Map<string, Service>();
  readonly instancesByTask = new Map<string, Instance>();
  /** The services that must be reconciled at the end of the turn. */
  readonly changed = new Set<Service>();
  private readonly deps: ServiceDeps;
  private readonly reader: TreeReader;
  private readonly instances = new Map<string, Instance>();
  /** The instances whose task has ended since the last batch, by the paths of their records. */
  private readonly withEndedTask = new Map<string, Instance>();
  private readonly versionRecords = new RecordDirectory<Version>(
    treePaths.serviceVersions,
    // The hash is left out, because a guess of a variable's value could be tested against it.
    ({ taskHash, ...version }) => this.deps.cipher.encrypt({ ...version, format: VERSION_FORMAT }),
    (stored: Version) => fromStoredVersion(this.deps.cipher.decrypt(stored)),
  );
  private readonly serviceRecords = new RecordDirectory<Service>(
    treePaths.services,
    (service) =>
      this.deps.cipher.encrypt({
        ...toStored(service),
        deployments: service.deployments.map(toStored),
      }),
    (stored: Service) => this.deps.cipher.decrypt(stored),
  );
  private readonly instanceRecords = new RecordDirectory<Instance>(
    treePaths.serviceInstances,
    toStored,
  );
  /** Undefined until recovery has ended, and always if the process has no statechart inspector. */
  private inspected: ReturnType<typeof inspectServices> | undefined;

  constructor(deps: ServiceDeps) {
    this.deps = deps;
    this.reader = new TreeReader({
      ...deps.ports,
      client: deps.client,
      skipRecord: deps.skipRecord,
    });
  }

  /** Whether the cluster has ever had a service. */
  get wasUsed(): boolean {
    return this.serviceRecords.exists;
  }

  /** Loads all records from the tree. Calls `done` once. */
  recover(done: () => void): void {
    const { reader } = this;
    const config = this.config.records.read(reader, configRecord, ({ sequence }) =>
      String(sequence),
    );
    const versions = this.versionRecords.read(reader, versionRecord, getRecordName);
    const services = this.serviceRecords.read(reader, serviceRecord, ({ name }) => name);
    const instances = this.instanceRecords.read(reader, instanceRecord, ({ id }) => id);
    const ends = this.ends.read(reader);
    const restore = () => {
      const used = services
        .map((one) => one.configSequence)
        .concat(instances.map((one) => one.filesRevision ?? 0));
      this.config.restore(
        config,
        used.reduce((a, b) => Math.max(a, b), 0),
      );
      this.restore(services, versions, instances);
      this.ends.restore(ends, this.services);
      done();
    };
    reader.start(treePaths.root, () => undefined, restore);
  }

  /** Returns the turn's writes. The tasks and `deferred` (write-order.ts) go between the other two. */
  takeChanges(): { puts: WriteGroup[]; deferred: DeferredPut[]; deletes: WriteGroup[] } {
    // Only the system may read these records, because they contain commands.
    const acl = this.deps.acl.filter(({ scheme }) => scheme === 'digest');
    const all = [
      this.config.records,
      this.versionRecords,
      this.serviceRecords,
      this.ends.records,
      this.instanceRecords,
    ];
    const puts: WriteGroup[] = [];
    const deferred: DeferredPut[] = [];
    for (const group of all.flatMap((records) => records.takePuts(acl))) {
      const instance = this.withEndedTask.get(group[0]!.path);
      // The record of an instance whose task has ended must be written after that end. Otherwise a
      // failover in between could leave a live task that no instance names.
      if (instance === undefined) puts.push(group);
      else deferred.push({ taskId: instance.taskId, group });
    }
    this.withEndedTask.clear();
    return {
      puts,
      deferred,
      deletes: all.toReversed().flatMap((records) => records.takeChanges(acl)),
    };
  }

  encryptClearRecords(): void {
    for (const version of this.listVersions())
      if (hasPrivateFields(version) && measureEncrypted(version) <= this.deps.getRecordBytesMax())
        this.versionRecords.put(getRecordName(version), version);
    for (const service of this.services.values()) this.serviceRecords.put(service.name, service);
  }

  /** Throws NO_SERVICE. */
  get(name: string): Service {
    const service = this.services.get(name);
    if (service === undefined) throw new MesozooError('NO_SERVICE', `there is no service ${name}`);
    return service;
  }

  /** Whether recovery has skipped the record of this service. */
  isUnreadable(name: string): boolean {
    return this.serviceRecords.skipped.has(name);
  }

  listVersions(): Version[] {
    return [...this.services.values()].flatMap(({ volatile }) => [...volatile.versions.values()]);
  }

  /** Returns the sequence numbers of the configuration values that are part of a version. */
  listPinned(): Set<number> {
    return new Set(this.listVersions().flatMap(({ pins }) => pins.map(({ sequence }) => sequence)));
  }

  /** The caller must add a deployment at once. */
  addService(fields: Pick<Service, 'name' | 'owner' | 'count'>): Service {
    // Recovery skips a service whose record is unreadable, and leaves its versions and instances in
    // the tree. A new service of that name uses the same record names, so we delete them now.
    for (const records of [this.versionRecords, this.instanceRecords])
      for (const name of records.skipped)
        if (name.replace(/-\d+$/, '') === fields.name) records.delete(name);
    const service = this.insertService({
      ...fields,
      chart: serviceChart.restore({ value: 'deploying', context: {} }),
      sinceMs: this.deps.ports.clock.wallMs(),
      deployments: [],
      lastVersion: 0,
      lastInstance: 0,
      configSequence: 0,
      agentIndexes: [],
    });
    this.inspected?.services.added(service);
    return service;
  }

  addVersion(service: Service, definition: Definition): Version {
    const version = {
      ...definition,
      number: ++service.lastVersion,
      taskHash: hashTask(definition),
    };
    service.volatile.versions.set(version.number, version);
    this.versionRecords.put(getRecordName(version), version);
    return version;
  }

  /** Call before a file is deployed. A version that behaves like the file takes over its values. */
  recordWrittenValues(service: Service, file: Definition): void {
    const { request, settings } = file;
    for (const version of service.volatile.versions.values()) {
      const next = { ...version, request, settings };
      if (!isSameDefinition(version, file) || toCanonicalJson(next) === toCanonicalJson(version))
        continue;
      Object.assign(version, next);
      this.versionRecords.put(getRecordName(version), version);
    }
  }

  /** The id may differ only while the version is unresolved, and so has never had a task. */
  setImage(version: Version, image: Version['image']): void {
    const taskHash = hashTask({ ...version, image });
    Object.assign(version, { image, taskHash, isUnresolved: undefined });
    this.versionRecords.put(getRecordName(version), version);
  }

  /** Also drops the oldest deployment, and the versions to which nothing refers any more. */
  addDeployment(service: Service, deployment: Deployment): void {
    if (service.deployments.length > 0) this.inspected?.deployments.removed(service);
    service.deployments = [...service.deployments, deployment].slice(-limits.revisionsKept);
    service.volatile.progress = undefined;
    this.inspected?.deployments.added(service);
    const used = [...service.deployments, ...listInstances(service)].map(({ version }) => version);
    const { stableVersion, previousVersion, probation, lastApply } = service;
    this.retainVersions(service, [
      ...used,
      stableVersion,
      previousVersion,
      probation?.replacedVersion,
      lastApply?.version,
    ]);
    if (typeof service.count === 'number') this.ends.deleteFrom(service, service.count);
    this.sendToService(service, 'DEPLOYMENT_STARTED');
  }

  addInstance(service: Service, index: number, version: Version): void {
    const instance = this.insertInstance({
      id: `${service.name}-${++service.lastInstance}`,
      service: service.name,
      index,
      version: version.number,
      chart: instanceChart.restore({ value: 'pending', context: { crashes: 0 } }),
      sinceMs: this.deps.ports.clock.wallMs(),
      restarts: 0,
    });
    this.inspected?.instances.added(instance);
    this.saveService(service);
    this.saveInstance(instance);
  }

  setTask(instance: Instance, taskId: string | undefined): void {
    if (instance.taskId !== undefined) this.instancesByTask.delete(instance.taskId);
    if (taskId !== undefined) this.instancesByTask.set(taskId, instance);
    instance.taskId = taskId;
  }

  /** Must be called after every change of a persisted field, also of a deployment's. */
  saveService(service: Service): void {
    this.serviceRecords.put(service.name, service);
    this.changed.add(service);
  }

  saveInstance(instance: Instance): void {
    this.instanceRecords.put(instance.id, instance);
    this.changed.add(this.get(instance.service));
  }

  /** Like the next two methods, throws InvariantError if the state does not accept the event. */
  sendToService(service: Service, event: ServiceEvent): void {
    service.chart = serviceChart.advance(service.chart, event).next;
    service.sinceMs = this.deps.ports.clock.wallMs();
    this.inspected?.services.changed(service, event);
    this.saveService(service);
    if (!service.chart.isFinal) return;
    this.services.delete(service.name);
    this.changed.delete(service);
    this.serviceRecords.delete(service.name);
    this.retainVersions(service, []);
    this.ends.deleteFrom(service, 0);
    this.inspected?.services.removed(service);
    this.inspected?.deployments.removed(service);
  }

  sendToDeployment(service: Service, event: DeploymentEvent): void {
    const { clock, log } = this.deps.ports;
    const deployment = getDeployment(service);
    deployment.chart = deploymentChart.advance(deployment.chart, event).next;
    deployment.sinceMs = clock.wallMs();
    service.volatile.progress = undefined;
    const { number, version, chart } = deployment;
    countEvent(service, chart.value);
    log.info('deployment changed', { service: service.name, number, version, state: chart.value });
    this.inspected?.deployments.changed(service, event);
    this.saveService(service);
  }

  /** Starts the instance's shutdown. `status` later shows the reason as the index's last end. */
  retireInstance(instance: Instance, reason: StopReason): void {
    instance.stopReason ??= reason;
    this.sendToInstance(instance, 'RETIRED');
  }

  sendToInstance(instance: Instance, event: InstanceEvent): void {
    const { clock } = this.deps.ports;
    const before = instance.chart.value;
    if (TASK_END_EVENTS.includes(event))
      this.withEndedTask.set(`${treePaths.serviceInstances}/${instance.id}`, instance);
    instance.chart = instanceChart.advance(instance.chart, event).next;
    if (instance.chart.value !== before) {
      instance.sinceMs = clock.wallMs();
      instance.volatile.enteredAtMs = clock.monotonicMs();
    }
    this.inspected?.instances.changed(instance, event);
    this.saveInstance(instance);
    if (!instance.chart.isFinal) return;
    this.instances.delete(instance.id);
    this.get(instance.service).volatile.instances.delete(instance);
    this.setTask(instance, undefined);
    this.instanceRecords.delete(instance.id);
    this.inspected?.instances.removed(instance);
  }

  /** Skips the records that depend on an unreadable one. */
  private restore(services: Service[], versions: Version[], instances: Instance[]): void {
    const { reader } = this;
    const { inspection } = this.deps.ports;
    const readable = new Set(versions.map(getRecordName));
    for (const stored of services) {
      const isReadable = (number: number) =>
        number <= stored.lastVersion && readable.has(`${stored.name}-${number}`);
      const { version: latest } = getDeployment(stored);
      if (!isReadable(latest) || !isReadable(stored.stableVersion ?? latest)) {
        this.serviceRecords.skip(reader, stored.name, 'one of its versions is missing');
        continue;
      }
      stored.deployments = stored.deployments.filter(({ version }) => isReadable(version));
      for (const one of stored.deployments) one.chart = deploymentChart.restore(one.chart);
      this.insertService({ ...stored, chart: serviceChart.restore(stored.chart) });
    }
    for (const version of versions) {
      const service = this.services.get(version.settings.name);
      if (this.serviceRecords.skipped.has(version.settings.name))
        this.versionRecords.skipped.add(getRecordName(version));
      // The previous leader has committed only a part of its writes: this version without the
      // service that refers to it, or the deletion of the service without that of its versions.
      else if (service === undefined || version.number > service.lastVersion)
        this.versionRecords.delete(getRecordName(version));
      else service.volatile.versions.set(version.number, version);
    }
    const getNumber = ({ id, service }: Instance) => Number(id.slice(service.length + 1));
    for (const stored of instances.sort((a, b) => getNumber(a) - getNumber(b))) {
      const service = this.services.get(stored.service);
      if (
        service?.volatile.versions.has(stored.version) &&
        getNumber(stored) <= service.lastInstance
      )
        this.insertInstance({ ...stored, chart: instanceChart.restore(stored.chart) });
      else this.instanceRecords.skip(reader, stored.id, 'its service or version is missing');
    }
    this.inspected = inspection && inspectServices(inspection, this.services, this.instances);
  }

  private insertService(stored: Omit<Service, 'volatile'>): Service {
    const service: Service = {
      ...stored,
      volatile: {
        versions: new Map(),
        instances: new Set(),
        lastEnds: new Map(),
        imageFetches: new Map(),
        counts: {},
        indexes: [],
      },
    };
    this.services.set(service.name, service);
    this.changed.add(service);
    return service;
  }

  private insertInstance(stored: Omit<Instance, 'volatile'>): Instance {
    const instance = { ...stored, volatile: { enteredAtMs: this.deps.ports.clock.monotonicMs() } };
    this.instances.set(instance.id, instance);
    this.get(instance.service).volatile.instances.add(instance);
    this.setTask(instance, instance.taskId);
    return instance;
  }

  private retainVersions({ volatile }: Service, numbers: readonly (number | undefined)[]): void {
    for (const version of volatile.versions.values()) {
      if (numbers.includes(version.number)) continue;
      volatile.versions.delete(version.number);
      this.versionRecords.delete(getRecordName(version));
    }
  }
}

function getRecordName({ settings, number }: Version): string {
  return `${settings.name}-${number}`;
}

function fromStoredVersion(stored: Version): Version {
  const version = upgradeVersion(stored) as Version;
  // Each release hashes in its own way.
  return { ...version, taskHash: hashTask(version) };
}

function toStored(record: { readonly chart: PersistedChart<string, unknown> }): object {
  const { value, context } = record.chart;
  return { ...record, chart: { value, context }, volatile: undefined };
}
