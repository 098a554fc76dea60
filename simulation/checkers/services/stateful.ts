/** Checks the guarantees of volumes and singletons against the directories and processes that exist. */

import { listVolumes } from '#protocol/services/spec/volumes.ts';
import type { Violations } from '../../core/violations.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import {
  getTaskId,
  type InstanceTaskHistory,
  type ServiceOracle,
} from '../../oracles/service-oracle.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import type { VolumeDirectory } from '../../processes/volumes.ts';

export interface StatefulDeps {
  readonly violations: Violations;
  readonly oracle: ServiceOracle;
  readonly agents: readonly AgentNode[];
  /** The hosts whose processes an operator has declared ended. */
  readonly goneHosts: ReadonlySet<string>;
}

/** For a service with one volume, or a singleton without any. */
export class StatefulChecker {
  private readonly deps: StatefulDeps;
  private readonly name: string;
  private startsChecked = 0;
  /** By index: the directory on which an instance last served. */
  private readonly data = new Map<string, string>();
  /** The indexes whose owner has accepted the loss of that directory. */
  private readonly accepted = new Set<string>();
  private readonly everAccepted = new Set<string>();

  constructor(deps: StatefulDeps, name: string) {
    this.deps = deps;
    this.name = name;
  }

  onLossAccepted(index: string): void {
    this.accepted.add(index);
    this.everAccepted.add(index);
  }

  /** Called after each slot. A process cannot start or become ready without causing one. */
  check(): void {
    const { oracle } = this.deps;
    const processes = oracle.listProcesses(this.name);
    for (; this.startsChecked < processes.length; this.startsChecked++)
      this.checkStart(processes[this.startsChecked]!, processes.slice(0, this.startsChecked));
    for (const [index, ofIndex] of Map.groupBy(processes, getIndex)) {
      const served = ofIndex.findLast((one) => hasServed(oracle.getTask(one)));
      const directory = served && this.findDirectory(served);
      if (directory === undefined || directory === this.data.get(index)) continue;
      if (this.data.has(index)) this.accepted.delete(index);
      this.data.set(index, directory);
    }
    this.checkSizes();
  }

  private checkStart(process: VirtualProcess, earlier: readonly VirtualProcess[]): void {
    const { violations, goneHosts } = this.deps;
    const index = getIndex(process);
    const [directory, expected] = [this.findDirectory(process), this.data.get(index)];
    if (expected !== undefined && directory !== expected && !this.accepted.has(index))
      violations.report(
        'volume-data-kept',
        `${getTaskId(process)} starts on ${directory}, although its data was in ${expected}`,
      );
    this.checkCopy(process, earlier);
    const rival = earlier.find(
      (one) =>
        (one.endedMs ?? Number.POSITIVE_INFINITY) > process.startedMs &&
        this.findDirectory(one) === directory &&
        !goneHosts.has(one.hostname) &&
        !goneHosts.has(process.hostname),
    );
    if (rival !== undefined)
      violations.report(
        'single-process',
        `${getTaskId(process)} starts on ${process.hostname}, while ${getTaskId(rival)} runs on ${rival.hostname}`,
      );
  }

  private checkSizes(): void {
    const { oracle, violations } = this.deps;
    const service = oracle.getService(this.name);
    const deployment = service?.deployments.at(-1);
    if (deployment?.chart.value !== 'succeeded') return;
    const { settings } = oracle.getVersion(this.name, deployment.version);
    const [{ name } = {}] = listVolumes(settings, 0) ?? [];
    const isLost = oracle.listVolumes('lost').some((one) => one.name === name);
    const volume = oracle.listVolumes('volumes').find((one) => one.name === name);
    if (volume !== undefined && !isLost && volume.sizeMiB < settings.volumes![0]!.sizeMiB!)
      violations.report(
        'volume-size-applied',
        `version ${deployment.version} of ${this.name} is deployed, but ${name} still has ${volume.sizeMiB} MiB`,
      );
  }

  /** Identifies the process's data by the directory in which it began. A move does not change that. */
  private findDirectory(process: VirtualProcess): string | undefined {
    let directory = this.findCopy(process);
    while (directory?.copyOf !== undefined) directory = directory.copyOf.directory;
    return directory?.name;
  }

  private findCopy({ spec, hostname, startedMs }: VirtualProcess): VolumeDirectory | undefined {
    const path = Object.entries(spec.env).find(([name]) => name.startsWith('MESOZOO_VOLUME_'))?.[1];
    if (path === undefined) return undefined;
    const { volumes } = this.deps.agents.find(({ name }) => name === hostname)!;
    return volumes.findDirectory(path.split('/').at(-1)!, startedMs);
  }

  /** Every process counts as a writer for as long as it runs. */
  private checkCopy(process: VirtualProcess, earlier: readonly VirtualProcess[]): void {
    const { violations, goneHosts } = this.deps;
    const copy = this.findCopy(process);
    // An agent may start a task that it got before it was marked as gone.
    if (copy === undefined || goneHosts.has(process.hostname)) return;
    const missed = earlier.find(
      (one) =>
        this.findDirectory(one) === this.findDirectory(process) &&
        !hasWrites(copy, this.findCopy(one)!, one.endedMs) &&
        !(goneHosts.has(one.hostname) && this.everAccepted.has(getIndex(process))),
    );
    if (missed !== undefined)
      violations.report(
        'volume-copy-current',
        `${getTaskId(process)} starts on ${copy.name}, which lacks what ${getTaskId(missed)} wrote on ${missed.hostname}`,
      );
  }
}

/** Whether `copy` has all that was written to `written` until `untilMs`. */
function hasWrites(copy: VolumeDirectory, written: VolumeDirectory, untilMs = Infinity): boolean {
  if (copy === written) return true;
  const { copyOf } = copy;
  return !!copyOf && untilMs <= copyOf.atMs && hasWrites(copyOf.directory, written, untilMs);
}

function getIndex({ spec }: VirtualProcess): string {
  return spec.env.MESOZOO_INSTANCE!;
}

function hasServed({ seen }: InstanceTaskHistory): boolean {
  return seen.has('ready') || seen.has('available');
}
