/** The release of Mesos whose protocol is spoken. Clients compare it, and some can read nothing but integers. */
export const MESOS_VERSION = '1.11.0';

/** Mesos' VersionInfo: for `/version`, `/state` and GET_VERSION. All but `build_user` name that release. */
export const versionInfo = {
  build_date: '2020-11-24 15:38:37',
  build_time: 1_606_232_317,
  build_user: 'mesozoo',
  git_sha: '04bc7ee1984d86fbb0bd782ccc69ce44c13ae4b9',
  git_tag: MESOS_VERSION,
  version: MESOS_VERSION,
} as const;

export const MASTER_CAPABILITIES = ['AGENT_UPDATE', 'AGENT_DRAINING', 'QUOTA_V2'] as const;

/** Of those that an agent of that release has, the ones that ours has too. */
export const AGENT_CAPABILITIES = [
  'MULTI_ROLE',
  'HIERARCHICAL_ROLE',
  'RESERVATION_REFINEMENT',
  'RESIZE_VOLUME',
  'AGENT_OPERATION_FEEDBACK',
  'AGENT_DRAINING',
  'TASK_RESOURCE_LIMITS',
] as const;
