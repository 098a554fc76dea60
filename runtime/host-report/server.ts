/** What a coord, master or agent reports about its host. It needs no supervisor. */
import { hash } from 'node:crypto';
import { access } from 'node:fs/promises';
import type { Transport } from '#actors/ports/actor.ts';
import type { HostFinding } from '#protocol/cluster/host-report.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { readCertificate } from '../net/tls/renewal.ts';
import type { ProcessConfig, ProcessKind } from '../process/config.ts';
import { getProgramArgs } from '../process/programs.ts';
import { type Expiries, inspectCertificates } from './certificates.ts';
import { inspectDisk } from './disks.ts';
import { runHostReporter } from './reporter.ts';

/** A supervisor keeps its pid in an upgrade, so the parent changes only if it has died. */
const FIRST_PARENT_PID = process.ppid;

/**
 * `transport` must name the cluster (docs/design/consensus.md#a-second-cluster). `readExpiries`
 * must not reject.
 */
export function startServerReports(
  kind: ProcessKind,
  config: ProcessConfig<ProcessKind>,
  transport: Transport,
  readExpiries: () => Expiries | Promise<Expiries>,
): void {
  const { supervisedHost } = config;
  const path = 'data' in config ? config.data : config.history;
  const joinedHost = 'joinedHost' in config ? config.joinedHost : undefined;
  const subject = createSubjects(config.cluster).hostReports(joinedHost);
  const loginCert = process.env.MESOZOO_CERT;
  void runHostReporter({
    supervisedHost,
    source: `${kind}-${hash('sha256', path ?? '').slice(0, 8)}`,
    publish: (payload) => transport.publish(subject, payload),
    async inspect(previous) {
      const login = loginCert ? readCertificate(loginCert)?.validToDate.getTime() : undefined;
      const findings = [
        ...(path ? await inspectDisk({ path, hasCoord: kind === 'coord' }, previous) : []),
        ...inspectCertificates({ ...(await readExpiries()), login }, config),
        ...(await inspectInstallation([process.execPath, getProgramArgs(kind)[0]])),
      ];
      if (supervisedHost !== undefined && process.ppid !== FIRST_PARENT_PID) {
        const message = 'the supervisor has exited, so restarts, renewals and backups have stopped';
        findings.push({ code: 'SERVER_FAILING', severity: 'warning', key: 'supervisor', message });
      }
      return findings;
    },
  });
}

/** Reports the first of the files that is missing. A running process does not notice that. */
export async function inspectInstallation(paths: readonly string[]): Promise<HostFinding[]> {
  for (const path of paths)
    try {
      await access(path);
    } catch {
      const message = `${path} is missing, so no server can restart`;
      return [{ code: 'INSTALLATION_MISSING', severity: 'warning', key: '', message }];
    }
  return [];
}
