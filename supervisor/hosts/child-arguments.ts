/** The arguments that a master or agent needs in a multi-host cluster. */
import { isIP } from 'node:net';
import { type Enrollment, isAgentOnly } from './model/enrollment.ts';
import { formatHostPort, formatNatsUrls, getListenAddress } from './model/ports.ts';

/**
 * Returns extra arguments for each start of a master or agent. Its HTTP `port` is exposed once
 * other hosts need it: agents fetch task files from each other, and a standby master redirects
 * Mesos clients to the leader.
 */
export function buildChildArguments(
  enrollment: Enrollment | undefined,
  kind: 'master' | 'agent',
  port: number,
): readonly string[] {
  const account = kind === 'master' ? enrollment?.joined?.account : undefined;
  const accountArguments = account === undefined ? [] : ['--account', account];
  if (enrollment === undefined || !isNeededByOthers(kind, enrollment)) return accountArguments;
  const { address, id, name, joined, servers } = enrollment;
  const listenArguments = process.env.MESOZOO_HTTP_HOST
    ? []
    : ['--http-host', getListenAddress(address)];
  if (kind === 'master')
    return [
      ...accountArguments,
      ...listenArguments,
      '--hostname',
      address,
      ...(isIP(address) ? ['--ip', address] : []),
    ];
  return [
    ...listenArguments,
    ...(isIP(address) ? ['--ip', address] : []),
    ...['--url', `http://${formatHostPort(address, port)}`],
    ...['--listed-name', name],
    ...(joined === undefined ? [] : ['--name', id]),
    ...(isAgentOnly(enrollment) ? ['--nats', formatNatsUrls(servers)] : []),
  ];
}

export function isNeededByOthers(kind: 'master' | 'agent', { servers }: Enrollment): boolean {
  return servers.length > (kind === 'agent' ? 0 : 1);
}
