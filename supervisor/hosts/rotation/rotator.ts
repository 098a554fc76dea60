/**
 * Takes a host with a coord or master through the phases of a rotation, hands the secrets to other
 * hosts, and records the progress of all (docs/design/access.md#secret-rotation).
 *
 * A rotation has three phases: all hosts accept the new secret (installing), use it (switching),
 * and refuse the old one (retiring). A step is one phase of one rotation. An agent-only host that
 * is away is passed over, and is stale until it has caught up.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { deriveHostSecret } from '#actors/shared/auth/seal.ts';
import { type Keyring, mapKeyring } from '#protocol/auth/keyring.ts';
import type { HostRequest } from '#protocol/cluster/host-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import {
  generateSecret,
  listSecretOverrides,
  SECRETS_REMEDY,
  type Secrets,
} from '../../config/data-directory.ts';
import {
  getKeyring,
  installSecret,
  retireSecret,
  SETTLE_MS,
  switchSecret,
} from '../../config/keyring.ts';
import { Reconciler } from '../../core/reconciler.ts';
import type { Reporter } from '../../core/reporter.ts';
import type { Enrollment } from '../model/enrollment.ts';
import {
  getRotationStep,
  type Host,
  type HostRegistry,
  listServers,
  type Rotation,
  type Server,
} from '../model/registry.ts';
import { fetchAgents, filterOnHost, isReachable } from '../registry/decommission.ts';
import type { HostRegistryStore, VersionedRegistry } from '../registry/store.ts';
import { listPendingHosts, recordProgress, STANDALONE, sendRotationEvent } from './progress.ts';

/** In each phase, even a host that seems away has this long to take part. */
const AWAY_GRACE_MS = 3_000;

export interface RotatorDeps {
  readonly connection: Connection;
  readonly store: Pick<HostRegistryStore, 'read' | 'update'>;
  readonly reporter: Pick<Reporter, 'warn' | 'success'>;
  secrets(): Secrets;
  /** Resolves when the file, the NATS servers and the certificates have these secrets. */
  applySecrets(secrets: Secrets): Promise<void>;
  fetchKeyring(step: string, source: Server): Promise<Keyring>;
  enrollment(): Pick<Enrollment, 'id'> | undefined;
  registry(): VersionedRegistry;
  applyRegistry(registry: VersionedRegistry): Promise<void>;
}

/** An agent-only host receives only secrets that are derived for it. */
export function getKeyringOfHost(
  secrets: Secrets,
  { id, isTrusted }: Pick<Host, 'id' | 'isTrusted'>,
): Keyring {
  return mapKeyring(getKeyring(secrets), (secret) =>
    isTrusted ? secret : deriveHostSecret(secret, id),
  );
}

export class Rotator {
  readonly reconciler: Reconciler;
  private readonly deps: RotatorDeps;
  /** The step that this host has applied, and the hosts that have reported it here. */
  private local:
    | { readonly step: string; readonly atMs: number; readonly hostIds: Set<string> }
    | undefined;

  constructor(deps: RotatorDeps) {
    this.deps = deps;
    this.reconciler = new Reconciler(
      () => this.reconcile(),
      (text) => deps.reporter.warn(`cannot rotate the secrets, retrying: ${text}`),
    );
  }

  /** Starts a rotation, or continues one that is under way. Rejects with BAD_REQUEST. */
  async request({ prepare }: HostRequest<'rotate'>): Promise<void> {
    assertNoOverrides();
    const { store, applyRegistry } = this.deps;
    const event = { type: 'REQUESTED', id: randomUUID(), isHeld: prepare } as const;
    await applyRegistry(await store.update((registry) => sendRotationEvent(registry, event)));
  }

  /** Serves the join API. Throws UNAVAILABLE unless this host is at `step`. */
  serveKeyring(host: Host, step: string): Keyring {
    this.requireStep(step);
    return getKeyringOfHost(this.deps.secrets(), host);
  }

  /** Serves the join API, and throws like `serveKeyring`. Concurrent reports share one write. */
  acknowledge(host: Host, step: string): Promise<void> {
    this.requireStep(step).hostIds.add(host.id);
    return this.reconciler.run();
  }

  private requireStep(step: string) {
    if (this.local?.step === step) return this.local;
    throw new MesozooError('UNAVAILABLE', 'the join server is in another phase of the rotation');
  }

  private async reconcile(): Promise<'again' | undefined> {
    const { store, registry, applyRegistry } = this.deps;
    const { rotation } = registry();
    if (rotation === undefined) return undefined;
    if (getRotationStep(rotation) !== this.local?.step) await this.applyLatestStep();
    const { step, hostIds } = this.local!;
    if (registry().rotation?.phase !== 'complete') hostIds.add(this.getLocalId(registry()));
    const awayIds = await this.listAwayHosts();
    const record = (current: HostRegistry) => recordProgress(current, step, [...hostIds], awayIds);
    if (JSON.stringify(record(registry()).rotation) !== JSON.stringify(registry().rotation))
      await applyRegistry(await store.update(record));
    // No write announces that a host has become unreachable.
    return listPendingHosts(registry()).some(({ isTrusted }) => !isTrusted) ? 'again' : undefined;
  }

  private async applyLatestStep(): Promise<void> {
    const { store, applyRegistry, applySecrets, reporter } = this.deps;
    // After a start, the watched copy may be older than the step that the file already has.
    if (this.local === undefined) await applyRegistry(await store.read());
    // The join server uses this copy too, so it refuses a removed host before the new secret exists.
    const registry = this.deps.registry();
    await applyRegistry(registry);
    const rotation = registry.rotation!;
    const isComplete = rotation.phase === 'complete';
    if (!isComplete) await applySecrets(await this.buildSecrets(registry, rotation));
    else if (this.local !== undefined) reporter.success('rotated', "the cluster's secrets and CAs");
    this.local = { step: getRotationStep(rotation), atMs: performance.now(), hostIds: new Set() };
    // Our processes and NATS servers need a moment to pick up the new files. If we reported the
    // step at once, other hosts could begin the next phase before that.
    if (!isComplete) await pause(SETTLE_MS);
  }

  private async buildSecrets(registry: HostRegistry, rotation: Rotation): Promise<Secrets> {
    assertNoOverrides();
    const { phase, context } = rotation;
    const secrets = this.deps.secrets();
    if (secrets.rotationId === context.id) {
      if (phase === 'installing') return secrets;
      const switched = switchSecret(secrets);
      return phase === 'switching' ? switched : retireSecret(switched);
    }
    // No phase ends without every host that has a coord or master, so we have installed this secret
    // before. The file has lost it since, for example by being replaced with an older copy.
    if (phase !== 'installing')
      throw new MesozooError(
        'WRONG_DATA_DIRECTORY',
        `secrets.json lacks the new secret: stop this host, and ${SECRETS_REMEDY}`,
      );
    // The first host in the registry with a coord or master generates the secret for all.
    const [source] = listServers(registry);
    const next =
      source === undefined || source.id === this.getLocalId(registry)
        ? generateSecret()
        : (await this.deps.fetchKeyring(getRotationStep(rotation), source)).accepted.at(-1)!;
    return installSecret(secrets, context.id, next, context.isHeld);
  }

  private async listAwayHosts(): Promise<string[]> {
    const registry = this.deps.registry();
    const { stale } = registry.rotation!;
    const pending = listPendingHosts(registry).filter(
      (host): host is Host => !host.isTrusted && !stale.includes(host.id),
    );
    if (performance.now() < this.local!.atMs + AWAY_GRACE_MS) return [];
    if (pending.length === 0) return stale;
    const agents = await fetchAgents(this.deps.connection);
    // A host that is passed over is locked out of NATS when the others switch. That must not cost
    // it tasks that the master has not given up. So it counts as away only if the master has
    // declared its agents unreachable, or they are absent and have no tasks.
    const away = pending.filter((host) =>
      filterOnHost(host, agents).every(
        (agent) => agent.state === 'unreachable' || (!isReachable(agent) && agent.attempts === 0),
      ),
    );
    return [...stale, ...away.map(({ id }) => id)];
  }

  /** The registry lists no hosts until the first host has issued an invitation. */
  private getLocalId({ hosts }: HostRegistry): string {
    return hosts.length === 0 ? STANDALONE.id : this.deps.enrollment()!.id;
  }
}

function assertNoOverrides(): void {
  const variables = listSecretOverrides();
  if (variables.length === 0) return;
  throw new MesozooError(
    'BAD_REQUEST',
    `a secret from the environment (${variables.join(', ')}) cannot be rotated: write its value into secrets.json, and restart "mesozoo up" without the variable`,
  );
}
