/** Stores the scheduling policy in a znode. The configuration provides only its initial value. */

import { type PolicySetting, policyRequests } from '#protocol/cluster/role-api.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { RecordStore, ROOT } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import { policies } from '../scheduling/policies/policies.ts';
import type { Roles } from '../scheduling/roles/roles.ts';

export interface PolicyStoreDeps {
  readonly roles: Roles;
  readonly allocator: Pick<Allocator, 'usePolicy' | 'fairShare'>;
  /** The configured policy, with which the allocator was created. */
  readonly first: PolicySetting;
}

export class PolicyStore {
  private readonly deps: PolicyStoreDeps;
  private setting: PolicySetting;
  private readonly record = new RecordStore(treePaths.policy);

  constructor(deps: PolicyStoreDeps) {
    this.deps = deps;
    this.setting = deps.first;
  }

  get current(): PolicySetting {
    return this.setting;
  }

  /** Existing tasks, requests and offers are not affected. */
  set(setting: PolicySetting): PolicySetting {
    const { halfLifeSeconds = this.setting.halfLifeSeconds } = setting;
    this.apply({ ...setting, ...(halfLifeSeconds !== undefined && { halfLifeSeconds }) });
    this.record.put(ROOT, this.setting);
    return this.setting;
  }

  /** Loads the stored policy. If there is none, the initial one will be written. */
  recover(reader: RecordReader): void {
    this.record.recover(reader, ROOT, (stored) => this.apply(policyRequests.set.parse(stored)), {
      onMissing: () => this.record.put(ROOT, this.setting),
    });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return this.record.takeChanges(acl);
  }

  private apply(setting: PolicySetting): void {
    const { policy, strict } = setting;
    const { roles, allocator } = this.deps;
    // Recreating the same policy would reset its counts of how often each request was overtaken.
    if (policy !== this.setting.policy || strict !== this.setting.strict)
      allocator.usePolicy(policies[policy]({ roles, isStrict: strict }));
    if (setting.halfLifeSeconds !== undefined)
      allocator.fairShare.setHalfLife(setting.halfLifeSeconds * 1000);
    this.setting = setting;
  }
}
