/** Results of replaying another scheduler's decisions, and their formatting. */

export type Outcome =
  | { readonly kind: 'passed' }
  /** Our scheduler differs by design; `reason` names the rule. */
  | { readonly kind: 'different'; readonly reason: string }
  /** The step depends on a setting that our scheduler does not have. */
  | { readonly kind: 'unsupported'; readonly reason: string }
  | { readonly kind: 'failed' };

export const PASSED: Outcome = { kind: 'passed' };
export const FAILED: Outcome = { kind: 'failed' };

export interface StepResult {
  /** Identifies the step in the file. */
  readonly step: string;
  readonly outcome: Outcome;
  /** Describes each mismatch between the recording and our decisions. */
  readonly differences: readonly string[];
}

export interface ScenarioResult {
  readonly name: string;
  readonly steps: readonly StepResult[];
}

/** A scenario fails if any of its steps fails. */
export function hasFailed({ steps }: ScenarioResult): boolean {
  return steps.some(({ outcome }) => outcome.kind === 'failed');
}

/**
 * Lists all differences and counts the outcomes. The last line gives the numbers of passed and
 * failed scenarios.
 */
export function report(results: readonly ScenarioResult[]): readonly string[] {
  const lines = results.flatMap((result) => [
    `${result.name}: ${hasFailed(result) ? 'FAILED' : 'passed'}`,
    ...result.steps.flatMap(formatStep),
  ]);
  const steps = results.flatMap((result) => result.steps);
  const count = (kind: Outcome['kind']) =>
    steps.filter(({ outcome }) => outcome.kind === kind).length;
  const failed = results.filter(hasFailed).length;
  return [
    ...lines,
    '',
    `${steps.length} steps: ${count('passed')} identical, ${count('different')} different on purpose, ${count('unsupported')} not supported, ${count('failed')} failed`,
    `${results.length - failed} passed, ${failed} failed`,
  ];
}

function formatStep({ step, outcome, differences }: StepResult): readonly string[] {
  if (outcome.kind === 'passed') return [];
  return [`  ${step}: ${formatOutcome(outcome)}`, ...differences.map((line) => `    ${line}`)];
}

function formatOutcome(outcome: Outcome): string {
  if (outcome.kind === 'different') return `different on purpose: ${outcome.reason}`;
  if (outcome.kind === 'unsupported') return `not supported: ${outcome.reason}`;
  return outcome.kind;
}
