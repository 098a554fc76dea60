/** Notices an engine that starts, stops or is replaced after the agent has started. */
import type { Capability } from '#actors/agent/model/capabilities.ts';
import type { Logger } from '#actors/ports/actor.ts';
import { writeMissingLimits } from '../cgroups/missing-limits.ts';
import type { ContainerProcesses } from './container-processes.ts';

const PROBE_INTERVAL_MS = 5_000;

export interface EngineMonitorDeps {
  readonly processes: ContainerProcesses;
  readonly log: Logger;
  /** The agent's directory. */
  readonly data: string;
  /** Runs before `capabilities` shows that the engine has started. Must not reject. */
  onStarted(): Promise<void>;
}

export class EngineMonitor {
  capabilities: readonly Capability[];
  private readonly deps: EngineMonitorDeps;
  private isClosed = false;

  /** `capabilities` is the first result of `probeEngine`. */
  constructor(deps: EngineMonitorDeps, capabilities: readonly Capability[]) {
    this.deps = deps;
    this.capabilities = capabilities;
  }

  start(): void {
    this.writeReport();
    if (this.deps.processes.engine.socket !== 'off') this.probeLater();
  }

  close(): void {
    this.isClosed = true;
  }

  private probeLater(): void {
    setTimeout(() => void this.probe(), PROBE_INTERVAL_MS).unref();
  }

  private async probe(): Promise<void> {
    const { processes, log, onStarted } = this.deps;
    const before = processes.profile;
    const found = await processes.probeEngine();
    const { profile } = processes;
    if (this.isClosed) return;
    if (profile !== before) {
      const reason = found[0]!.missing;
      if (profile === undefined) log.warn('the Docker engine has stopped', { reason });
      else {
        log.info('the Docker engine has started', { kind: profile.kind, reason });
        await onStarted();
        void processes.removeOrphans();
      }
      this.capabilities = [...found, ...processes.probeImageLending()];
      this.writeReport(found);
    }
    this.probeLater();
  }

  /** For `mesozoo doctor`: a line about the engine, and one for each warning. */
  private writeReport(capabilities = this.capabilities): void {
    const { profile, engine } = this.deps.processes;
    const lines = new Set(capabilities.flatMap(({ missing }) => missing ?? []));
    const text = profile
      ? [`${profile.kind} ${profile.version} at ${engine.socket}`, ...lines].join('\n')
      : `none, which only images need (${[...lines]})`;
    writeMissingLimits(this.deps.data, text, 'engine');
  }
}
