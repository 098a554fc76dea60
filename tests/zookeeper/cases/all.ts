/** All conformance cases. */
import type { CaseGroup } from '../conformance-case.ts';
import { aclCases } from './acl.ts';
import { defaultSettingsCases, edgeCases } from './edge-cases.ts';
import { lengthCases } from './lengths.ts';
import { malformedCases } from './malformed.ts';
import { multiCases } from './multi.ts';
import { defaultQuotaCases, quotaCases } from './quotas.ts';
import { reconfigCases } from './reconfig.ts';
import { requestCases } from './requests.ts';
import { sessionCases } from './sessions.ts';
import { watchCases } from './watches.ts';

export const caseGroups: readonly CaseGroup[] = [
  multiCases,
  watchCases,
  requestCases,
  aclCases,
  sessionCases,
  malformedCases,
  lengthCases,
  quotaCases,
  defaultQuotaCases,
  edgeCases,
  defaultSettingsCases,
  reconfigCases,
];
