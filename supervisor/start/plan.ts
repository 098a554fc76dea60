/**
 * Decides what a start of this host will do, from the command's options, the saved settings, and
 * what a multi-host cluster has fixed. Nothing here writes, so a refused start changes nothing.
 */
import { isDeepStrictEqual } from 'node:util';
import { upgradeSettings } from '#formats/settings.ts';
import { OLDEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import {
  parseUpOptions,
  type RawOptions,
  toOptionName,
  type UpOptions,
} from '../config/options.ts';
import { changeSettings, readSettings, type Settings, splitSettings } from '../config/settings.ts';
import { findSetting, readFallbackVariables } from '../config/settings-table.ts';
import { type Enrollment, readEnrollment } from '../hosts/model/enrollment.ts';
import { chooseRole, getJoinedName, type Role } from '../hosts/model/role.ts';
import type { Handover } from '../upgrade/handover.ts';
import { readSavedSettings } from './earlier-release.ts';

/** How this process was started. */
export interface Invocation {
  readonly rawOptions: RawOptions;
  readonly env: NodeJS.ProcessEnv;
  readonly handover: Handover | undefined;
  /** Whether the command line is that of the systemd unit. */
  isUnitStart(): boolean;
}

interface ChosenSettings {
  /** The settings before this command. */
  readonly saved: Settings;
  /** The settings of this start. They are saved when it is ready, and handed over in an upgrade. */
  readonly settings: Settings;
  readonly hasChanges: boolean;
  /** Whether the systemd unit has options that contradict the settings. */
  readonly isUnitOutdated?: boolean;
}

export interface StartPlan extends ChosenSettings {
  readonly role: Role;
  /** This host's name in a cluster that another host started. Undefined on the first host. */
  readonly joinedAs: string | undefined;
  /**
   * Set in an upgrade or a rollback: the previous supervisor has replaced itself with this one, and
   * its children still run.
   */
  readonly handover: Handover | undefined;
  /** The settings with their defaults, and the options of this one start. */
  readonly options: UpOptions;
}

/**
 * Throws WRONG_DATA_DIRECTORY if the host has left its cluster, and BAD_ARGUMENT for an invalid
 * option or a change that other hosts depend on.
 */
export function planStart(data: DataDirectory, invocation: Invocation): StartPlan {
  const chosen = chooseSettings(data, invocation);
  return {
    ...chosen,
    ...planHost(data, chosen.settings, invocation),
    handover: invocation.handover,
  };
}

function chooseSettings(data: DataDirectory, invocation: Invocation): ChosenSettings {
  const { rawOptions, handover } = invocation;
  if (handover !== undefined) {
    // The file may have been edited for the next start, so a handover has the settings of the running
    // children. It lacks those that its sender's release has added: the file supplies them.
    const { newer } = splitSettings(readSettings(data), OLDEST_CLUSTER_VERSION);
    const settings = { ...newer, ...handover.settings };
    return { saved: settings, settings, hasChanges: false };
  }
  const saved = readSavedSettings(data);
  const settings = changeSettings(saved, rawOptions);
  const hasChanges = !isDeepStrictEqual(settings, saved);
  // A unit that was written before the cluster version 1.3 has the settings of that time as options,
  // and no upgrade replaces it. They would undo later changes at every boot.
  if (hasChanges && invocation.isUnitStart())
    return { saved, settings: saved, hasChanges: false, isUnitOutdated: true };
  return { saved, settings, hasChanges };
}

/** The part of the plan that follows from `settings` and the enrollment. Throws as `planStart` does. */
export function planHost(
  data: DataDirectory,
  settings: Settings,
  { rawOptions, env }: Pick<Invocation, 'rawOptions' | 'env'>,
): Pick<StartPlan, 'role' | 'joinedAs' | 'options'> {
  const enrollment = readEnrollment(data);
  if (enrollment?.hasLeft) throw createLeftError(data);
  const forOneStart = Object.entries(rawOptions).filter(([key]) => !findSetting(key));
  const options = parseUpOptions({
    ...Object.fromEntries(forOneStart),
    // A unit has stored its variables.
    ...upgradeSettings(readFallbackVariables(env)),
    ...settings,
  });
  const role = chooseRole(enrollment, options.nats);
  const joinedAs = getJoinedName(enrollment);
  // No setting is fixed until a second host has joined. Before that, the first host lists no
  // servers, even if it has enrolled to issue an invitation.
  if (enrollment === undefined || enrollment.servers.length === 0)
    return { role, joinedAs, options };
  const fixed = listFixedSettings(enrollment, role);
  for (const [key, value] of Object.entries({ ...fixed, nats: undefined }))
    if (settings[key] !== undefined && settings[key] !== value)
      throw new MesozooError(
        'BAD_ARGUMENT',
        `--${toOptionName(key)}: cannot be changed on a host of a multi-host cluster${key in rawOptions ? '' : `: start with --unset ${toOptionName(key)}`}`,
      );
  const example = options.example && joinedAs === undefined;
  return { role, joinedAs, options: { ...options, ...fixed, example } };
}

/**
 * The other hosts derive the ports of this host's NATS and join server from the offset in the
 * registry; an agent-only host has neither. A joined host runs the masters of its invitation, and
 * one agent, whose name is the host's id.
 */
function listFixedSettings({ portOffset, joined }: Enrollment, role: Role) {
  return {
    ...(role.kind !== 'agentOnly' && { portOffset }),
    ...(joined && { agents: 1, masters: joined.masters }),
  };
}

export function createLeftError(data: DataDirectory): MesozooError {
  return new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `the host in ${data.path} has left its cluster: join with a new join token, or use another directory with --data DIR`,
  );
}
