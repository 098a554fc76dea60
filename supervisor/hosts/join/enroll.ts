/**
 * The joining host's side of `mesozoo join`: generates a key, calls the join server and stores the
 * result. Starts no process.
 */
import { sign } from 'node:crypto';
import { renameSync } from 'node:fs';
import { hostname } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import type { JoinToken } from '#protocol/cluster/join-token.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { encodePublicKey } from '#runtime/net/tls/host-key.ts';
import { releaseVersion } from '#runtime/process/version.ts';
import { makeTraversable } from '#runtime/storage/traversable.ts';
import { lockForSupervisor } from '../../children/orphans.ts';
import { ports } from '../../cluster/cluster.ts';
import type { DataDirectory } from '../../config/data-directory.ts';
import { moveEntriesAside } from '../../config/mount-points.ts';
import { probePort } from '../../config/port-probe.ts';
import { claimForThisHost, type Settings, writeSettingsFile } from '../../config/settings.ts';
import {
  findNatsServer,
  hasReloadFaults,
  requireCurrentNatsServer,
} from '../../nats/nats-server.ts';
import {
  type ClientContexts,
  deriveHostName,
  type Enrollment,
  loadOrCreateKey,
  readEnrollment,
  writeCertificates,
  writeEnrollment,
} from '../model/enrollment.ts';
import { getHostPorts } from '../model/ports.ts';
import { hashInvitationSecret } from '../model/registry.ts';
import { buildProofPayload, type JoinApiReplies } from './api.ts';
import { callJoinServer } from './request.ts';

export interface JoinOptions {
  readonly name: string | undefined;
  readonly address: string | undefined;
  readonly portOffset: number;
  readonly settings: Settings;
  /** The settings without the command's changes, which a refused join leaves. */
  readonly saved: Settings;
  /** The path of the command line's configuration file, if this account can have one. */
  readonly configFile: string | undefined;
  readonly contexts: ClientContexts;
  /** Called before a download. */
  readonly progress: (step: string) => void;
}

/** A reply can be lost, so the request is retried. The join server handles repeats idempotently. */
const ATTEMPTS_MAX = 3;
const RETRY_DELAY_MS = 1_000;

/**
 * Joins the cluster; repeating it with the same token resumes. Rejects with WRONG_DATA_DIRECTORY
 * or MISSING_PROGRAM before the token is used, and with the errors of `callJoinServer`.
 */
export async function enroll(
  data: DataDirectory,
  token: JoinToken,
  options: JoinOptions,
): Promise<Enrollment> {
  const invitation = hashInvitationSecret(token.secret);
  const existing = readEnrollment(data);
  if (existing?.joined?.invitation === invitation && !existing.hasLeft) return existing;
  if (existing?.hasLeft) moveAway(data, existing.id);
  else if (existing !== undefined || data.exists())
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      existing?.joined === undefined
        ? `${data.path} already contains a cluster: use another directory with --data DIR`
        : `this host has already joined as ${existing.name}: start it with "mesozoo up", or remove it with "mesozoo leave"`,
    );
  makeTraversable(data.path);
  // `moveAway` has taken the settings along. They are put back now, in case the join is refused.
  if (existing?.hasLeft) writeSettingsFile(data, options.saved);
  const unlock = await lockForSupervisor(data);
  try {
    const { reply, address, publicKey } = await joinWithNatsServer(data, token, options);
    const { clusterId, id, name, coords, masters, account, status } = reply;
    const isTrusted = 'secrets' in reply;
    const enrollment: Enrollment = {
      id,
      name,
      address,
      publicKey,
      portOffset: options.portOffset,
      servers: [...status.servers],
      version: status.version,
      joined: {
        invitation,
        clusterId,
        coords: [...coords],
        masters,
        account,
        configFile: isTrusted ? undefined : options.configFile,
      },
      ...(!isTrusted && { hostSecret: reply.keyring.current, keyring: reply.keyring }),
    };
    if (isTrusted) data.write('secrets.json', reply.secrets);
    writeCertificates(data, reply.certificate, reply.authority);
    writeSettingsFile(data, options.settings);
    claimForThisHost(data);
    // Written last: this file is the commit point of the join.
    writeEnrollment(data, enrollment);
    await options.contexts.add(data, enrollment);
    return enrollment;
  } finally {
    unlock();
  }
}

async function checkServerPorts({ portOffset }: JoinOptions): Promise<string | undefined> {
  const taken: number[] = [];
  for (const port of [ports.nats + portOffset, ...Object.values(getHostPorts({ portOffset }))])
    if ((await probePort(port, '127.0.0.1')) !== undefined) taken.push(port);
  if (taken.length === 0) return undefined;
  return `a coord or master needs port ${taken.join(', ')} on this host: stop the process that uses it, or shift all ports with --port-offset 100`;
}

/** Only the join server knows whether this host will run nats-server, so we download it on demand. */
async function joinWithNatsServer(data: DataDirectory, token: JoinToken, options: JoinOptions) {
  const present = findNatsServer();
  try {
    return await requestJoin(data, token, options, !present || hasReloadFaults(present));
  } catch (error) {
    if (!(error instanceof MesozooError && error.code === 'MISSING_PROGRAM')) throw error;
  }
  const refusal = 'the join token is still valid, but this host cannot run a coord or master';
  await requireCurrentNatsServer(refusal, options.progress);
  return requestJoin(data, token, options, false);
}

async function requestJoin(
  data: DataDirectory,
  token: JoinToken,
  options: JoinOptions,
  lacksNatsServer: boolean,
) {
  const key = loadOrCreateKey(data);
  const publicKey = encodePublicKey(key);
  // Only the join server knows whether this host will need these ports, and they cannot change once
  // it is registered.
  const portError = await checkServerPorts(options);
  let address = '';
  const request = (localAddress: string) => {
    address = options.address ?? localAddress;
    return {
      version: releaseVersion,
      secret: token.secret,
      publicKey,
      address,
      portOffset: options.portOffset,
      proof: sign(null, buildProofPayload(token.secret), key).toString('base64url'),
      name: options.name ?? deriveHostName(hostname()),
      portError,
      lacksNatsServer,
      isNameExplicit: options.name !== undefined,
    };
  };
  for (let attempt = 1; ; attempt += 1) {
    try {
      const reply: JoinApiReplies['join'] = await callJoinServer(token, 'join', request);
      return { reply, address, publicKey };
    } catch (error) {
      if (!(error instanceof MesozooError) || error.definite) throw error;
      if (attempt < ATTEMPTS_MAX) await pause(RETRY_DELAY_MS);
      else
        throw new MesozooError(
          error.code,
          `${error.message}: check that the cluster is running, the port is reachable and the join token is less than an hour old, then repeat the command`,
          { cause: error },
        );
    }
  }
}

/** Keeps the files of a host that has left: beside the directory, or inside if that is a mount point. */
function moveAway(data: DataDirectory, hostId: string): void {
  try {
    renameSync(data.path, `${data.path}.${hostId}`);
  } catch (error) {
    if (!['EBUSY', 'EACCES'].includes((error as NodeJS.ErrnoException).code!)) throw error;
    moveEntriesAside(data.path, data.resolve(`left-${hostId}`));
  }
}
