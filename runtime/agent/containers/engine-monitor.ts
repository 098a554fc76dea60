/** Notices a Docker engine that starts or stops after the agent has started. */
import type { Capability } from '#actors/agent/model/capabilities.ts';
import type { Logger } from '#actors/ports/actor.ts';
import type { ContainerProcesses } from './container-processes.ts';

const PROBE_INTERVAL_MS = 5_000;

export interface EngineMonitorDeps {
  readonly processes: ContainerProcesses;
  readonly log: Logger;
  /** Runs before `capabilities` shows that the engine has started. Must not reject. */
  onStarted(): Promise<void>;
}

export class EngineMonitor {
  /** These replace the capabilities of the same names that the agent found at its start. */
  capabilities: readonly Capability[] = [];
  private readonly deps: EngineMonitorDeps;
  private isClosed = false;

  constructor(deps: EngineMonitorDeps) {
    this.deps = deps;
  }

  start(): void {
    setTimeout(() => void this.probe(), PROBE_INTERVAL_MS).unref();
  }

  close(): void {
    this.isClosed = true;
  }

  private async probe(): Promise<void> {
    const { processes, log, onStarted } = this.deps;
    const hadEngine = processes.hasEngine;
    const docker = await processes.probeEngine();
    if (this.isClosed) return;
    if (hadEngine && !processes.hasEngine) {
      log.warn('the Docker engine has stopped', { reason: docker.missing });
      this.capabilities = [docker];
    } else if (!hadEngine && processes.hasEngine) {
      log.info('the Docker engine has started');
      await onStarted();
      this.capabilities = [docker, ...(await processes.probeImageLending())];
      void processes.removeOrphans();
    }
    this.start();
  }
}
