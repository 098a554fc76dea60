/** Checks that no instance of a release starts before its `beforeDeploy` has really succeeded. */
import type { Violations } from '../../core/violations.ts';
import { getTaskId } from '../../oracles/service-oracle.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import { serviceEnvironment } from '../../records/service-records.ts';

/** For a service whose releases all have the command. */
export class BeforeDeployChecker {
  private readonly violations: Violations;
  private readonly prepared = new Set<string | undefined>();

  constructor(violations: Violations) {
    this.violations = violations;
  }

  onProcessStarted(process: VirtualProcess): void {
    const { MESOZOO_INSTANCE: index, [serviceEnvironment.release]: release } = process.spec.env;
    if (index !== undefined && !this.prepared.has(release))
      this.violations.report(
        'before-deploy-first',
        `${getTaskId(process)} starts, although no beforeDeploy of release ${release} has succeeded`,
      );
  }

  onProcessEnded({ spec: { env }, end }: VirtualProcess): void {
    if (env.MESOZOO_INSTANCE === undefined && end?.kind === 'exited' && end.exitCode === 0)
      this.prepared.add(env[serviceEnvironment.release]);
  }
}
