/** Decides whether a receiver has taken a request, and says what to do if it has not. */
import type { HttpOutcome } from '../../ports/http-client.ts';

/** It quotes nothing of the response, because every user may read it. */
export interface Failure {
  readonly cause: string;
  readonly remedy: string;
  /** The receiver has refused the body, so it may take a smaller one. */
  readonly isOfBody?: true;
}

const CHECK_URL = 'check the URL';
const WAIT = 'wait, or raise the limit of the receiver; the leading master keeps trying';

/** These receivers report an error in the body of a response with the status 200. */
const failuresByBody: readonly (readonly [RegExp, Failure])[] = [
  // Healthchecks.
  [/^OK \(not found\)/, { cause: 'the monitor has no such check', remedy: CHECK_URL }],
  [/^OK \(rate limited\)/, { cause: 'the monitor has rate limited the call', remedy: WAIT }],
  // Uptime Kuma, Slack's API and Rocket.Chat.
  [
    /^\s*\{\s*"(ok|success)"\s*:\s*false/,
    { cause: 'the receiver has answered with an error', remedy: CHECK_URL },
  ],
];

export function findFailure(outcome: HttpOutcome): Failure | undefined {
  if ('error' in outcome)
    return { cause: outcome.error, remedy: `${CHECK_URL}, and that the masters can reach it` };
  const { bodyStart } = outcome;
  // A connector of Teams passes on the status that it has got in this way.
  const passedOn = /Microsoft Teams endpoint returned HTTP error (\d{3})/.exec(bodyStart)?.[1];
  const status = Number(passedOn ?? outcome.status);
  if (status >= 200 && status < 300)
    return failuresByBody.find(([pattern]) => pattern.test(bodyStart))?.[1];
  const cause = `HTTP status ${status}`;
  if ([400, 413, 415, 422].includes(status)) {
    const remedy =
      'the receiver has refused the request, so name a chat\'s format with "mesozoo status webhook URL --format NAME"';
    return { cause, remedy, isOfBody: true };
  }
  if (status === 429) return { cause, remedy: WAIT };
  if (status >= 500) return { cause, remedy: 'repair the receiver' };
  return {
    cause,
    remedy: status < 400 ? 'set the URL that it redirects to, if that is the right one' : CHECK_URL,
  };
}
