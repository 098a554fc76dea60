/** The names of servers and their hosts. The web UI's pages import this, so it loads no schema. */

/** Stands for the host that began the cluster, whose processes start before it has a name. */
export const FIRST_HOST = '_first';

/**
 * Returns a name that outlasts a restart, such as `master-1 on gpu-1`. Only the coords' names are
 * unique without their host.
 */
export function formatServerName(process: string, host: string = FIRST_HOST): string {
  const server = process.replace(/-[0-9a-f]{8}$/, '');
  return host === FIRST_HOST || /^coord-\d+$/.test(server) ? server : `${server} on ${host}`;
}
