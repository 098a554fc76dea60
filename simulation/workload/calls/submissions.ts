/** The functions of the simulated service, and the calls that its users draw. */
import type { FunctionDeclaration } from '#protocol/tasks/calls/function-declaration.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { CallInput } from '../../records/call-records.ts';
import { order } from './workflow.ts';

/** The chance of each in a call, if a seed uses it at all. */
const FEATURE_CHANCES = {
  slow: 0.3,
  endless: 0.03,
  throwing: 0.25,
  crashing: 0.02,
  blocking: 0.03,
  ignoringSignal: 0.15,
  retry: 0.3,
  timeLimit: 0.15,
  requeue: 0.25,
  wait: 0.2,
  throttle: 0.3,
  dependency: 0.25,
  held: 0.08,
  delayed: 0.1,
};
type Feature = keyof typeof FEATURE_CHANCES;

/** A deployment changes a default, which a repeated submission must not notice. */
export function declareFunctions(release: number): FunctionDeclaration[] {
  return [
    { name: 'plain' },
    { name: order.name, workflow: order.workflow },
    { name: 'retried', retry: { attempts: 3, delaySeconds: 0.1 }, timeoutSeconds: 20 + release },
    { name: 'limited', throttle: { by: 'group', atOnce: 2 } },
    { name: 'paced', throttle: { perSecond: 5 } },
  ];
}

export function getAttempts({ retry, function: name }: SubmitInput): number {
  const declared = declareFunctions(0).find((one) => one.name === name)!;
  return (retry ?? declared.retry)?.attempts ?? 1;
}

export class CallDrawer {
  private readonly random: SeededRandom;
  private readonly features: ReadonlySet<string>;
  private count = 0;

  constructor(random: SeededRandom) {
    const share = random.pick([0.4, 0.7, 1]);
    this.random = random;
    this.features = new Set(Object.keys(FEATURE_CHANCES).filter(() => random.chance(share)));
  }

  /** `dependency` is the id of a recent task. */
  drawRequest(wallMs: number, dependency: string | undefined): SubmitInput {
    const { random } = this;
    const name = random.weighted({ plain: 5, retried: 2, limited: 2, paced: 1 })!;
    const throttle = random.pick([
      { key: 'single', atOnce: 1 },
      { key: 'both', atOnce: 3, perSecond: 4 },
    ]);
    return {
      name,
      function: name,
      killGraceSeconds: 0.5,
      ...(this.has('retry') && { retry: { attempts: 2, delaySeconds: 0.2, jitter: 0.5 } }),
      ...(this.has('timeLimit') && { timeoutSeconds: random.pick([0.1, 1]) }),
      ...(this.has('requeue') && { requeue: random.chance(0.4) }),
      ...(this.has('wait') && { unreachableSeconds: random.pick([0, 2]) }),
      ...(name === 'plain' && this.has('throttle') && { throttle }),
      ...(dependency !== undefined && this.has('dependency') && { dependsOn: [dependency] }),
      ...(this.has('held') && { held: true }),
      ...(this.has('delayed') && { beginAtMs: wallMs + random.pick([3500, 6000]) }),
    };
  }

  drawInput(): CallInput {
    const { random } = this;
    const ms = this.has('slow') ? random.pick([150, 600, 2500]) : random.pick([0, 2, 20]);
    const crashes = this.has('crashing');
    return {
      label: `input-${++this.count}`,
      group: random.pick(['a', 'b']),
      ...(!this.has('endless') && { ms }),
      ...((crashes || this.has('throwing')) && { failures: random.pick([1, 1, 3]) }),
      ...(crashes ? { crashes } : random.chance(0.2) && { isPermanent: true }),
      ...(this.has('blocking') && { blocks: true }),
      ...(this.has('ignoringSignal') && { ignoresSignal: true }),
    };
  }

  private has(feature: Feature): boolean {
    return this.features.has(feature) && this.random.chance(FEATURE_CHANCES[feature]);
  }
}
