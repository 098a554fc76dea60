/**
 * Turns the reports of hosts (protocol/cluster/host-report.ts) into problems. A report with findings
 * is stored, so that neither a failover nor the silence of its host looks like a repair.
 */
import {
  BACKUP_SOURCE,
  FINDINGS_MAX,
  type HostFinding,
  type HostReport,
  hostRemedies,
  hostReport,
  REPORT_INTERVAL_MS,
} from '#protocol/cluster/host-report.ts';
import type { Problem, ProblemSources } from '#protocol/cluster/problems.ts';
import { FIRST_HOST } from '#protocol/cluster/server-names.ts';
import { isMap, unpackChecked } from '#protocol/core/checks.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { RecordStore } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { Ports } from '../../ports/actor.ts';
import type { HostList } from '../state/host-list.ts';
import { assessSkew, DEVIATIONS_KEPT, findMedianOffsetMs } from './clock-skew.ts';

const REPORT_BYTES_MAX = 32 * 1024;
const SWEEP_INTERVAL_MS = 2_000;
const SILENT_AFTER_MS = 2.5 * REPORT_INTERVAL_MS;
/** A process that is silent for this long, while its host is not, counts as removed. */
const REMOVED_PROCESS_MS = 60_000;
/** A host without a supervisor never leaves, so only a long silence shows that it is gone. */
const REMOVED_HOST_MS = 86_400_000;

export interface HostReportsDeps extends Pick<Ports, 'clock' | 'transport'> {
  readonly subjects: Subjects;
  readonly hosts: HostList;
  readonly problems: ProblemSources;
}

interface Sender {
  readonly report: HostReport;
  /** The monotonic time at which the report arrived or was recovered. */
  readonly atMs: number;
  /** See clock-skew.ts. Undefined for a recovered report. */
  readonly clock?: { readonly offsetMs: number; readonly deviationsMs: readonly number[] };
  /** How long the host has been heard since this report. */
  missedMs: number;
}

export class HostReports {
  readonly znodes = new RecordStore<HostReport>(treePaths.hostReports);
  private readonly deps: HostReportsDeps;
  /** By `SOURCE@HOST`, which also names the znode. */
  private readonly senders = new Map<string, Sender>();
  private medianOffsetMs = 0;
  private sweepAtMs = 0;

  constructor(deps: HostReportsDeps) {
    this.deps = deps;
    deps.problems.add(() => this.listProblems());
  }

  recover(reader: RecordReader): void {
    const atMs = this.deps.clock.monotonicMs();
    this.znodes.recoverAll(reader, (name, stored) =>
      this.senders.set(name, { report: hostReport.parse(stored), atMs, missedMs: 0 }),
    );
  }

  /** Call after the host list has begun. */
  begin(): void {
    const { transport, subjects, hosts } = this.deps;
    transport.subscribe(subjects.hostReports(), ({ payload }) => {
      const report = decodeReport(payload);
      const host = report?.host === FIRST_HOST ? hosts.firstName : report?.host;
      if (report && host) this.record({ ...report, host });
    });
    // An agent-only host is not trusted. It gets one report, under the name that NATS has
    // authenticated in the subject, whatever the payload says.
    transport.subscribe(subjects.hostReports('*'), ({ subject, payload }) => {
      const report = decodeReport(payload);
      const host = hosts.findName(subject.split('.').at(-2)!);
      if (report && host) this.record({ ...report, host, source: 'agent', isSupervised: true });
    });
  }

  /** Updates the median of the clocks, and forgets the senders that are gone. */
  tick(): void {
    const nowMs = this.deps.clock.monotonicMs();
    if (nowMs < this.sweepAtMs) return;
    this.sweepAtMs = nowMs + SWEEP_INTERVAL_MS;
    const offsetsByHost = new Map<string, number>();
    for (const { report, atMs, clock } of this.senders.values())
      if (clock && nowMs - atMs < SILENT_AFTER_MS) offsetsByHost.set(report.host, clock.offsetMs);
    this.medianOffsetMs = findMedianOffsetMs([...offsetsByHost.values()]);
    for (const [name, sender] of this.senders) {
      const { host, source, isSupervised } = sender.report;
      // Backups are not repaired by the death of the supervisor that ran them.
      if (offsetsByHost.has(host) && source !== BACKUP_SOURCE) sender.missedMs += SWEEP_INTERVAL_MS;
      const hasHost = isSupervised
        ? this.deps.hosts.has(host)
        : nowMs - sender.atMs < REMOVED_HOST_MS;
      if (hasHost && sender.missedMs < REMOVED_PROCESS_MS) continue;
      this.senders.delete(name);
      this.znodes.delete(name);
    }
  }

  private record(received: HostReport): void {
    const { clock, hosts } = this.deps;
    if (received.isSupervised && !hosts.has(received.host)) return;
    const name = `${received.source}@${received.host}`;
    const [last, atMs] = [this.senders.get(name), clock.monotonicMs()];
    // The report is a duplicate, or part of a backlog or a flood. It must not confirm a deviation,
    // or cost a write.
    if (last?.clock && atMs - last.atMs < REPORT_INTERVAL_MS / 2) return;
    const offsetMs = received.wallMs - clock.wallMs();
    const earlierMs = last?.clock?.deviationsMs.slice(1 - DEVIATIONS_KEPT) ?? [];
    const deviationsMs = [...earlierMs, offsetMs - this.medianOffsetMs];
    const previous = last?.report.findings ?? [];
    const findings = received.findings.filter((one) => !isSkew(one)).slice(0, FINDINGS_MAX);
    // The report on backups outlasts its sender, and would keep a skew that has been corrected.
    if (received.source !== BACKUP_SOURCE)
      findings.push(...assessSkew(deviationsMs, previous.filter(isSkew)));
    const report = { ...received, findings };
    this.senders.set(name, { report, atMs, clock: { offsetMs, deviationsMs }, missedMs: 0 });
    // A message changes with every byte on a disk, and must not wake an idle quorum.
    if (summarize(findings) === summarize(previous)) return;
    if (findings.length === 0) this.znodes.delete(name);
    else this.znodes.put(name, report);
  }

  /** Several processes of a host may find the same thing. The most severe finding counts. */
  private listProblems(): Iterable<Problem> {
    const problems = new Map<string, Problem>();
    for (const { report } of this.senders.values())
      for (const { code, severity, key, message } of report.findings) {
        const id = `${report.host} ${code} ${key}`;
        if (problems.get(id)?.severity === 'degraded') continue;
        problems.set(id, {
          code,
          severity,
          object: `host/${report.host}`,
          message: `on host ${report.host}, ${message}`,
          remedy: hostRemedies[code],
        });
      }
    return problems.values();
  }
}

function decodeReport(payload: Uint8Array): HostReport | undefined {
  if (payload.length > REPORT_BYTES_MAX) return undefined;
  return hostReport.safeParse(unpackChecked(payload, isMap)).data;
}

function isSkew({ code }: HostFinding): boolean {
  return code === 'CLOCK_SKEW';
}

function summarize(findings: readonly HostFinding[]): string {
  return findings.map(({ code, key, severity }) => `${code} ${key} ${severity}`).join();
}
