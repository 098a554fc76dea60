/**
 * Finds out which engine answers at the socket, and what the agent can run on it
 * (docs/design/agents.md#engines).
 */
import { statSync } from 'node:fs';
import type { Capability } from '#actors/agent/model/capabilities.ts';
import {
  ENGINE_ATTRIBUTE,
  ENGINE_SERVICES_ATTRIBUTE,
  ENGINE_VERSION_ATTRIBUTE,
  formatLimitNames,
  getEngineLimitAttribute,
  LIMIT_NAMES,
  type LimitName,
  PODMAN_GAPS,
} from '#protocol/agents/engines.ts';
import { anyText, flag, list, nullish, optional, record } from '#protocol/core/checks.ts';
import type { Engine } from './engine.ts';

const REPLY_MS = 30_000;
const WORD_LENGTH_MAX = 40;
const PRODUCTS = new Map([
  ['Engine', 'docker'],
  ['Podman Engine', 'podman'],
]);

const engineVersion = record({
  Version: anyText,
  Components: nullish(list(record({ Name: anyText }))),
});
const engineInfo = record({
  OperatingSystem: optional(anyText),
  SecurityOptions: nullish(list(anyText)),
  // Podman 4 has no such security option.
  Rootless: optional(flag),
  CgroupDriver: optional(anyText),
  MemoryLimit: optional(flag),
  CpuCfsQuota: optional(flag),
  PidsLimit: optional(flag),
});
const engineDevices = record({ DiscoveredDevices: nullish(list(record({ ID: anyText }))) });
const podmanInfo = record({ host: record({ cgroupControllers: nullish(list(anyText)) }) });

export interface EngineProfile {
  /** The value of ENGINE_ATTRIBUTE. */
  readonly kind: string;
  readonly version: string;
  readonly isPodman: boolean;
  readonly isRootless: boolean;
  /** The uid on the host that is uid 0 in a container. */
  readonly rootUid: number;
  readonly cgroupDriver: string | undefined;
  readonly unenforced: readonly LimitName[];
  /** Why the engine is not supported, and the remedy. */
  readonly unsupported: string | undefined;
  /** The same, if the agent therefore runs no image. */
  readonly refusal?: string | undefined;
}

/** Remembers the profile, because an engine runs several programs to describe itself. */
export class EngineProfiler {
  private readonly engine: Engine;
  /**
   * Makes an unsupported engine a warning instead of a refusal. It is set, for example, if the
   * operator has given the agent the attribute `docker` with the value `yes`.
   */
  private readonly acceptsAny: boolean;
  private known: { socketMs: number | undefined; profile: EngineProfile } | undefined;

  constructor(engine: Engine, acceptsAny: boolean) {
    this.engine = engine;
    this.acceptsAny = acceptsAny;
  }

  /** Resolves with the same object until the socket changes. Rejects if the engine does not answer. */
  async identify(): Promise<EngineProfile> {
    const socket = statSync(this.engine.socket, { throwIfNoEntry: false });
    if (this.known === undefined || this.known.socketMs !== socket?.ctimeMs) {
      const found = await readProfile(this.engine, socket?.uid ?? -1);
      const refusal =
        found.unsupported && `this agent runs no images, because ${found.unsupported}`;
      const profile = this.acceptsAny ? found : { ...found, refusal };
      this.known = { socketMs: socket?.ctimeMs, profile };
    }
    return this.known.profile;
  }

  /** Resolves with the reason if the engine does not answer. */
  async probe(idleTimeoutMs: number | undefined): Promise<EngineProfile | string> {
    const silence = await this.engine.ping(idleTimeoutMs);
    // We normally notice another engine by its new socket. But a socket that systemd holds outlasts
    // its engine, so we also forget the profile whenever the engine is silent.
    if (silence !== undefined) this.known = undefined;
    return silence ?? this.identify().catch(({ message }: Error) => message);
  }
}

async function readProfile(engine: Engine, socketUid: number): Promise<EngineProfile> {
  const [{ Version, Components }, info] = await Promise.all([
    engine.request('GET /version', { reply: engineVersion, idleTimeoutMs: REPLY_MS }),
    engine.request('GET /info', { reply: engineInfo, idleTimeoutMs: REPLY_MS }),
  ]);
  // Docker Desktop runs its containers in a virtual machine, with other uids, pids and addresses.
  const isDesktop = info.OperatingSystem?.startsWith('Docker Desktop');
  const name = isDesktop ? 'Docker Desktop' : (Components?.[0]?.Name ?? 'unknown');
  const product = PRODUCTS.get(name) ?? toWord(name);
  const isPodman = product === 'podman';
  const hasOption = (option: string) => info.SecurityOptions?.includes(`name=${option}`) === true;
  const isRootless = info.Rootless ?? hasOption('rootless');
  const kind = `${isRootless ? 'rootless-' : ''}${product}${hasOption('userns') ? '-userns-remap' : ''}`;
  const enforces = isPodman
    ? await readPodmanLimits(engine)
    : { mem: info.MemoryLimit, cpus: info.CpuCfsQuota, processes: info.PidsLimit };
  const hasCgroups = !isRootless || info.CgroupDriver === 'systemd';
  let cause: string | undefined;
  if (!PRODUCTS.has(name)) cause = 'is not supported: use Docker Engine, or Podman for tasks';
  else if (hasOption('userns'))
    cause = "gives a container no access to its task's files: use rootless Docker instead";
  else if (isRootless && socketUid !== process.getuid!())
    cause = `belongs to uid ${socketUid}, and runs every task as that account: run the agent as that account`;
  return {
    kind,
    version: toWord(Version),
    isPodman,
    isRootless,
    rootUid: isRootless ? socketUid : 0,
    cgroupDriver: info.CgroupDriver,
    unenforced: LIMIT_NAMES.filter((limit) => !hasCgroups || enforces[limit] === false),
    unsupported: cause && `the engine ${kind} ${cause}`,
  };
}

/** No part of the profile, because the list changes while the engine runs, as with MIG. */
export async function listCdiDevices(engine: Engine): Promise<string[]> {
  const { DiscoveredDevices } = await engine.request('GET /info', { reply: engineDevices });
  return DiscoveredDevices?.map(({ ID }) => ID) ?? [];
}

/** Podman's Docker API reports the limits of the kernel, also where Podman cannot use them. */
async function readPodmanLimits(engine: Engine): Promise<Record<LimitName, boolean>> {
  const options = { reply: podmanInfo, idleTimeoutMs: REPLY_MS };
  const { host } = await engine.request('GET /v4.0.0/libpod/info', options);
  const usable = new Set(host.cgroupControllers);
  return { mem: usable.has('memory'), cpus: usable.has('cpu'), processes: usable.has('pids') };
}

function toWord(text: string): string {
  return text
    .toLowerCase()
    .replace(/[^\w.+]+/g, '-')
    .slice(0, WORD_LENGTH_MAX);
}

/** `found` is a result of `EngineProfiler.probe`. */
export function listEngineCapabilities(found: EngineProfile | string): Capability[] {
  if (typeof found === 'string') return [{ name: 'docker', missing: found }];
  const { kind, version, unsupported, refusal, isPodman, isRootless, unenforced } = found;
  const capabilities: Capability[] = [
    { name: 'docker', missing: refusal },
    { name: ENGINE_ATTRIBUTE, value: kind },
    { name: ENGINE_VERSION_ATTRIBUTE, value: version },
  ];
  if (refusal !== undefined) return capabilities;
  if (unsupported) capabilities.push({ name: 'docker.supported', missing: unsupported });
  if (isPodman)
    capabilities.push({
      name: ENGINE_SERVICES_ATTRIBUTE,
      missing: `this agent takes no new services from images, because ${PODMAN_GAPS}: use Docker, which can be rootless`,
    });
  const remedy = isRootless
    ? 'a rootless engine needs cgroup v2, with the controllers delegated by systemd'
    : "enable the kernel's cgroup controllers";
  const missing = `containers get no ${formatLimitNames(unenforced)} limit: ${remedy}`;
  return capabilities.concat(
    unenforced.map((limit) => ({ name: getEngineLimitAttribute(limit), missing })),
  );
}
