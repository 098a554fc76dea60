/** Selects the cases to measure, and the earlier ones that create what those need. */
import type { Case, Scenario } from './case.ts';

export interface Plan {
  readonly scenario: Scenario;
  /** A step without a title runs only as a preparation. */
  readonly steps: readonly { readonly step: Case; readonly title: string | undefined }[];
}

const isRead = ({ unit }: Case) => unit === 'row' || unit === 'nothing';

/** `pattern` is matched against `SCENARIO/INTERFACE/NAME`. */
export function planCases(scenarios: Readonly<Record<string, Scenario>>, pattern: RegExp): Plan[] {
  return Object.entries(scenarios).flatMap(([name, scenario]) => {
    const steps: Plan['steps'][number][] = [];
    let needsChange = false;
    for (const step of scenario.cases.toReversed()) {
      const title = `${name}/${step.via}/${step.name}`;
      const isSelected = pattern.test(title);
      if (!isSelected && (isRead(step) || !needsChange)) continue;
      steps.unshift({ step, title: isSelected ? title : undefined });
      needsChange = isRead(step) || !scenario.isIndependent;
    }
    return steps.length === 0 ? [] : [{ scenario, steps }];
  });
}
