/** The ingress runs a program of mesozoo itself, whose path differs from host to host. */

import { INGRESS_PROGRAM } from '#protocol/services/ingress.ts';
import type { LaunchSpec } from '../../ports/processes.ts';
import type { AgentOptions } from '../model/options.ts';

/** This grants nothing: the program runs under the task's account, like any other. */
export function withIngressProgram(spec: LaunchSpec, { ingressArgv }: AgentOptions): LaunchSpec {
  return spec.argv[0] === INGRESS_PROGRAM && ingressArgv ? { ...spec, argv: ingressArgv } : spec;
}
