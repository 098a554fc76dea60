/**
 * The Mesos release whose protocol is implemented. Clients compare it, and some parse only
 * integers.
 */
export const MESOS_VERSION = '1.11.0';

/**
 * Mesos' VersionInfo for `/version`, `/state` and GET_VERSION. All fields except `build_user`
 * describe that release.
 */
export const versionInfo = {
  build_date: '2020-11-24 15:38:37',
  build_time: 1_606_232_317,
  build_user: 'mesozoo',
  git_sha: '04bc7ee1984d86fbb0bd782ccc69ce44c13ae4b9',
  git_tag: MESOS_VERSION,
  version: MESOS_VERSION,
} as const;

export const MASTER_CAPABILITIES = ['AGENT_UPDATE', 'AGENT_DRAINING', 'QUOTA_V2'] as const;

/** The agent capabilities of that release that our agent has too. */
export const AGENT_CAPABILITIES = [
  'MULTI_ROLE',
  'HIERARCHICAL_ROLE',
  'RESERVATION_REFINEMENT',
  'RESIZE_VOLUME',
  'AGENT_OPERATION_FEEDBACK',
  'AGENT_DRAINING',
  'TASK_RESOURCE_LIMITS',
] as const;
