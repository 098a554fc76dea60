/** The new machine's side of `mesozoo join`: a key, the door, and what is written down. Nothing is started here. */
import { sign } from 'node:crypto';
import { renameSync } from 'node:fs';
import { hostname } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import type { InvitationToken } from '../../../protocol/cluster/invitation.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { makePassable } from '../../../runtime/agent/host/passable.ts';
import { publicTextOf } from '../../../runtime/net/tls/machine-key.ts';
import { version } from '../../../runtime/process/version.ts';
import { lockForSupervisor } from '../../children/leftovers.ts';
import { ports } from '../../cluster.ts';
import type { DataDirectory } from '../../config/data-directory.ts';
import { whyNotFree } from '../../config/port-probe.ts';
import { addContext } from '../context.ts';
import { portsOf } from '../ports.ts';
import { invitationIdOf } from '../registry/roster.ts';
import { type DoorReplies, proofText } from './door-api.ts';
import { askDoor } from './door-client.ts';
import {
  type Enrolment,
  nameFromHost,
  ownKey,
  readEnrolment,
  writeCertificates,
  writeEnrolment,
} from './enrolment.ts';

export interface JoinOptions {
  readonly name: string | undefined;
  readonly address: string | undefined;
  readonly portOffset: number;
  /** For every later start, as `mesozoo up` takes them. */
  readonly kept: Readonly<Record<string, unknown>>;
  /** Of the command line, where this account has one. */
  readonly configFile: string | undefined;
}

/** The door takes the same machine as often as it asks: an answer may be lost. */
const TRIES = 3;
const AGAIN_MS = 1_000;

/**
 * Repeated with the same token it goes on where it was. Rejects with WRONG_DATA_DIRECTORY before the invitation is used,
 * and as `askDoor` does.
 */
export async function enrol(
  data: DataDirectory,
  token: InvitationToken,
  options: JoinOptions,
): Promise<Enrolment> {
  const invitation = invitationIdOf(token.secret);
  const former = readEnrolment(data);
  if (former?.joined?.invitation === invitation && !former.hasLeft) return former;
  if (former?.hasLeft) renameSync(data.path, `${data.path}.${former.id}`);
  else if (former !== undefined || data.exists())
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      former?.joined === undefined
        ? `${data.path} holds a cluster of its own: give another directory with --data DIR`
        : `this machine has joined already, as ${former.name}: start it with "mesozoo up", or take it out with "mesozoo leave"`,
    );
  makePassable(data.path);
  const unlock = await lockForSupervisor(data);
  try {
    const { reply, address, publicKey } = await knock(data, token, options);
    const { clusterId, id, name, coords, masters, account, standing } = reply;
    const isTrusted = 'secrets' in reply;
    const enrolment: Enrolment = {
      id,
      name,
      address,
      publicKey,
      portOffset: options.portOffset,
      clusterKey: token.key,
      servers: [...standing.servers],
      version: standing.version,
      joined: {
        invitation,
        clusterId,
        coords: [...coords],
        masters,
        account,
        options: options.kept,
        configFile: isTrusted ? undefined : options.configFile,
      },
      ...(!isTrusted && { machineSecret: reply.machineSecret }),
    };
    if (isTrusted) data.write('secrets.json', reply.secrets);
    writeCertificates(data, reply.certificate, reply.authority);
    // Last: with it the machine has joined.
    writeEnrolment(data, enrolment);
    await addContext(data, enrolment);
    return enrolment;
  } finally {
    unlock();
  }
}

async function whyNotServing({ portOffset }: JoinOptions): Promise<string | undefined> {
  const taken: number[] = [];
  for (const port of [ports.nats + portOffset, ...Object.values(portsOf({ portOffset }))])
    if ((await whyNotFree(port, '127.0.0.1')) !== undefined) taken.push(port);
  if (taken.length === 0) return undefined;
  return `a coord or master needs port ${taken.join(', ')} here: stop what uses it, or take other ports with --port-offset 100`;
}

async function knock(data: DataDirectory, token: InvitationToken, options: JoinOptions) {
  const key = ownKey(data);
  const publicKey = publicTextOf(key);
  // Only the door knows whether this machine is to serve others; once it is entered, its ports are fixed.
  const portProblem = await whyNotServing(options);
  let address = '';
  const request = (ownAddress: string) => {
    address = options.address ?? ownAddress;
    return {
      version,
      secret: token.secret,
      publicKey,
      address,
      portOffset: options.portOffset,
      proof: sign(null, proofText(token.secret), key).toString('base64url'),
      name: options.name ?? nameFromHost(hostname()),
      portProblem,
      insistsOnName: options.name !== undefined,
    };
  };
  for (let tries = 1; ; tries += 1) {
    try {
      const reply: DoorReplies['join'] = await askDoor(token, 'join', request);
      return { reply, address, publicKey };
    } catch (error) {
      if (!(error instanceof MesozooError) || error.definite) throw error;
      if (tries < TRIES) await pause(AGAIN_MS);
      else
        throw new MesozooError(
          error.code,
          `${error.message}: is the cluster up, that port open, and the invitation less than an hour old? The same command goes on`,
          { cause: error },
        );
    }
  }
}
