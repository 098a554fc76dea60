/** Invites machines and lets them in: the keys, the door and its answers, on a machine with a coord or master. */
import { createPublicKey, randomBytes, verify } from 'node:crypto';
import { once } from 'node:events';
import type { Server as NetServer } from 'node:net';
import { machineSecretOf } from '../../../actors/shared/auth/seal.ts';
import type { Terminal } from '../../../cli/up/terminal.ts';
import { tokenOf } from '../../../protocol/cluster/invitation.ts';
import type { MachineReplies, MachineRequest } from '../../../protocol/cluster/machine-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { Authority } from '../../../runtime/net/tls/authority.ts';
import { fingerprintOf, publicKeyFrom } from '../../../runtime/net/tls/machine-key.ts';
import { version } from '../../../runtime/process/version.ts';
import type { DataDirectory, Secrets } from '../../config/data-directory.ts';
import { InstallFiles } from '../../install/install-files.ts';
import { listenHostOf, portsOf } from '../ports.ts';
import { agentsOn, askAgents, isPresent } from '../registry/departure.ts';
import {
  invitationIdOf,
  type Machine,
  machineWithKey,
  type Roster,
  type Server,
  stateOf,
  withApplicant,
  withInvitation,
  withLeaving,
} from '../registry/roster.ts';
import type { KnownRoster, RosterStore } from '../registry/roster-store.ts';
import { type Caller, createDoor, type DoorHandlers } from './door.ts';
import { type DoorReplies, type DoorRequest, NEWS_WAIT_MS, proofText } from './door-api.ts';
import { localAccountOf, readEnrolment } from './enrolment.ts';
import { standingOf } from './standing.ts';

export interface ReceptionDeps {
  readonly data: DataDirectory;
  readonly terminal: Terminal;
  readonly secrets: Secrets;
  readonly connection: Connection;
  readonly store: RosterStore;
  /** The newest that was seen. */
  roster(): KnownRoster;
  /** Resolves when a newer one is seen; rejects at `signal`. */
  whenChanged(signal: AbortSignal): Promise<unknown>;
  /** Resolves when this machine does what this roster says. */
  follow(roster: KnownRoster): Promise<void>;
}

export class Reception {
  readonly authority: Authority;
  /** As a token has it. */
  readonly clusterKey: string;
  private readonly deps: ReceptionDeps;
  private readonly files: InstallFiles;
  private door: { readonly host: string; readonly server: NetServer } | undefined;

  constructor(deps: ReceptionDeps) {
    this.deps = deps;
    this.files = new InstallFiles(deps.data.of('install'));
    this.authority = new Authority(deps.secrets.system);
    this.clusterKey = fingerprintOf(this.authority.doorKey).toString('base64url');
  }

  /** Rejects with PORT_TAKEN. */
  async open(own: Server): Promise<void> {
    const [host, port] = [listenHostOf(own.address), portsOf(own).door];
    if (this.door?.host === host) return;
    this.close();
    const { authority } = this;
    const secure = createDoor(
      {
        key: authority.doorKey.export({ type: 'pkcs8', format: 'pem' }) as string,
        cert: await authority.issue({
          name: 'door',
          publicKey: createPublicKey(authority.doorKey),
          serverAt: own.address,
        }),
        ca: await authority.certificate(),
      },
      this.handlers(),
      (error) => this.deps.terminal.problem(error.stack ?? error.message),
    );
    const server = this.files.inFrontOf(secure, (id) => this.stateOfInvitation(id));
    await once(server.listen(port, host), 'listening').catch((cause: NodeJS.ErrnoException) => {
      throw new MesozooError(
        'PORT_TAKEN',
        `the door for machines cannot have port ${port} (${cause.code}): stop what uses it`,
        { cause },
      );
    });
    // A connection that could not be accepted is the caller's loss alone.
    server.on('error', () => undefined);
    this.door = { host, server };
  }

  close(): void {
    this.door?.server.close();
    this.door = undefined;
  }

  async invite(
    { coord, master }: MachineRequest<'invite'>,
    own: Server,
    host: string,
  ): Promise<MachineReplies['invite']> {
    const { store, follow } = this.deps;
    const secret = randomBytes(16).toString('base64url');
    const port = portsOf(own).door;
    const token = tokenOf({ secret, key: this.clusterKey, host, port });
    const line = await this.files.line({ host, port, token, invitationId: invitationIdOf(secret) });
    const nowMs = await store.nowMs();
    const expiresAtMs = nowMs + limits.invitationMs;
    const invitation = { id: invitationIdOf(secret), coord, master, expiresAtMs, isUsed: false };
    const isIn = ({ invitations }: Roster) => invitations.some(({ id }) => id === invitation.id);
    await follow(
      await store.change((roster) =>
        isIn(roster) ? roster : withInvitation(roster, invitation, nowMs),
      ),
    );
    return { line, token, expiresAtMs };
  }

  private async stateOfInvitation(id: string) {
    const invitation = this.deps.roster().invitations.find((each) => each.id === id);
    const state = stateOf(invitation, Date.now());
    // This machine's clock may be ahead; the cluster's costs a write. One that is behind is caught by `join`.
    return state === 'expired' ? stateOf(invitation, await this.deps.store.nowMs()) : state;
  }

  private handlers(): DoorHandlers {
    const { store, connection, follow, roster } = this.deps;
    return {
      join: (request, caller) => this.join(request, caller),
      standing: ({ known }, caller) => this.standing(known, caller),
      agent: async (_, caller) => {
        const agents = agentsOn(machineOf(roster(), caller), await askAgents(connection));
        const tasks = agents.reduce((sum, { attempts }) => sum + attempts, 0);
        return { isRegistered: agents.some(isPresent), tasks };
      },
      leave: async ({ now }, caller) => {
        const key = keyOf(caller);
        const changed = await store.change((former) => {
          const machine = machineWithKey(former, key);
          return machine === undefined ? former : withLeaving(former, machine.name, now);
        });
        await follow(changed);
        return standingOf(changed, key);
      },
    };
  }

  private async standing(known: string | undefined, caller: Caller) {
    const { roster, whenChanged } = this.deps;
    const key = keyOf(caller);
    const over = AbortSignal.any([caller.gone, AbortSignal.timeout(NEWS_WAIT_MS)]);
    while (!over.aborted && standingOf(roster(), key).digest === known)
      await whenChanged(over).catch(() => undefined);
    return standingOf(roster(), key);
  }

  private async join(request: DoorRequest<'join'>, caller: Caller): Promise<DoorReplies['join']> {
    const { store, secrets, terminal, data, follow } = this.deps;
    const { secret, proof, version: theirs, ...applicant } = request;
    const publicKey = publicKeyFrom(applicant.publicKey);
    if (!verify(null, proofText(secret), publicKey, Buffer.from(proof, 'base64url')))
      throw new MesozooError('AUTH_FAILED', 'the request is not signed with the key that it names');
    if (theirs !== version)
      throw new MesozooError(
        'BAD_REQUEST',
        `the cluster runs mesozoo ${version}, and this machine ${JSON.stringify(theirs)}: paste the whole line of "mesozoo invite", which installs it`,
      );
    const entered = {
      ...applicant,
      invitation: invitationIdOf(secret),
      random: randomBytes(3).toString('hex'),
    };
    // Who has no invitation costs the quorum no write.
    withApplicant(await store.read(), entered, 0);
    const nowMs = await store.nowMs();
    const roster = await store.change((former) => withApplicant(former, entered, nowMs));
    const { id, name, coords, masters, isTrusted, address } = machineOf(roster, applicant);
    await follow(roster);
    terminal.done('joined', `${name}, from ${caller.address}`);
    const serverAt = isTrusted ? address : undefined;
    return {
      clusterId: data.openCluster(undefined).clusterId,
      id,
      name,
      coords,
      masters,
      account: localAccountOf(readEnrolment(data)),
      certificate: await this.authority.issue({ name: id, publicKey, serverAt }),
      authority: await this.authority.certificate(),
      standing: standingOf(roster, applicant.publicKey),
      ...(isTrusted ? { secrets } : { machineSecret: machineSecretOf(secrets.system, id) }),
    };
  }
}

function keyOf({ publicKey }: Pick<Caller, 'publicKey'>): string {
  if (publicKey !== undefined) return publicKey;
  throw new MesozooError('AUTH_FAILED', 'this is for machines with a certificate of the cluster');
}

function machineOf(roster: Roster, caller: Pick<Caller, 'publicKey'>): Machine {
  const machine = machineWithKey(roster, keyOf(caller));
  if (machine !== undefined) return machine;
  throw new MesozooError('NO_MACHINE', 'this machine is not one of the cluster');
}
