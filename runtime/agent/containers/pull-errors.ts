/**
 * Finds the remedy for a failed pull. The engine has no code for the cause, and passes on the words of
 * the registry or of Go's libraries.
 */

/** The first match counts: a registry that is not reached, for example, is also "not resolved". */
const remedies: readonly (readonly [RegExp, string])[] = [
  [/no space left on device|disk quota exceeded/i, "free some space on the engine's disk"],
  [
    /toomanyrequests|too many requests|rate limit/i,
    'the registry limits pulls: wait, use a mirror, or raise the limit with "docker login" on the agent',
  ],
  [
    /no match(ing manifest)? for |cannot be used on this platform/i,
    "the image is not built for the agent's platform",
  ],
  [
    /x509: |HTTP response to HTTPS client/,
    'the engine does not trust the registry: add its CA to /etc/docker/certs.d, or list it in insecure-registries',
  ],
  [
    /dial tcp|proxyconnect|no such host|i\/o timeout|handshake timeout|Client\.Timeout|deadline exceeded|connection re(set|fused)|[ :]EOF\b/,
    "the engine does not reach the registry: check the registry's name, and the engine's network and proxy",
  ],
  [
    /\b5\d\d (Internal Server|Bad Gateway|Service Unavailable|Gateway Time)/i,
    'the registry is failing: try again later',
  ],
];
/** A registry refuses an unknown repository like a wrong login. */
const REFUSED = /denied|unauthorized|forbidden|authoriz|authenticat|credentials|\b40[13]\b/i;
const UNKNOWN = /not found|(manifest|name) unknown|invalid reference/i;
const CHECK_NAME = 'check its name and tag';

/** `loginAdvice` is the remedy for a refusal. An unknown cause gets no remedy. */
export function explainFailedPull(image: string, cause: string, loginAdvice: string): string {
  // The image's name may have any of the words.
  const name = RegExp.escape(image.replace(/[:@][^/]*$/, ''));
  const words = cause.replace(new RegExp(`\\b${name}\\b`, 'g'), '');
  const remedy = [
    ...remedies,
    [REFUSED, `${CHECK_NAME}; ${loginAdvice}`] as const,
    [UNKNOWN, CHECK_NAME] as const,
  ].find(([pattern]) => pattern.test(words))?.[1];
  return `the image ${image} could not be pulled: ${remedy ? `${remedy} (${cause})` : cause}`;
}
