/**
 * Builds the task that sends a completion webhook. It runs on an agent under the account of the
 * completed task, so it can reach only what that task could reach, and nothing private to the
 * masters (docs/design/tasks.md#schedules-and-notifications).
 */

import { findProxy } from '#protocol/core/http-proxy.ts';
import { SENDER_HEADER, SENDER_ROLE } from '#protocol/tasks/notification-senders.ts';
import type { NotificationBody, TaskSummary } from '#protocol/tasks/task-completion.ts';
import { submitRequest, type TaskRequest } from '#protocol/tasks/task-request.ts';
import { formatExit } from '#protocol/tasks/text/format-result.ts';

const CA_VARIABLES = /^(SSL_CERT_(FILE|DIR)|CURL_CA_BUNDLE|NODE_EXTRA_CA_CERTS)$/i;

/** The sum of the pauses that a receiver can ask for with `Retry-After`. */
const ASKED_SECONDS_MAX = 3600;
/** The script's own pauses and requests take at most 611 s. */
const TIMEOUT_SECONDS = 720 + ASKED_SECONDS_MAX;
/** Enough for Node.js, whose threads count as processes. */
const LIMITS = { cpus: 0.25, mem: 128, processes: 64 };

/**
 * Uses curl, or Node.js where curl is missing, as in our image. Both print headers and then the HTTP
 * status, and do not follow redirects. The URL never appears in the output or in arguments, which every user on
 * the host could read. The submitter's PATH is searched only if the agent has neither program,
 * because it lets the submitter choose what runs.
 */
const SCRIPT = `${SENDER_HEADER}command -v curl >/dev/null || command -v node >/dev/null || PATH=$PATH:$NOTIFY_PATH
export no_proxy="localhost,127.0.0.1,::1,$no_proxy,$NO_PROXY"
if command -v curl >/dev/null; then post() {
  printf 'url = "%s"\\n' "$NOTIFY_URL" | curl -q -gs -K - -m 10 -o /dev/null -D - -w '%{http_code}' \\
    -H 'Content-Type: application/json' --data-raw "$NOTIFY_BODY" || echo " (curl's error $?)"
}; elif command -v node >/dev/null; then post() {
  NODE_USE_ENV_PROXY=1 node -e 'const { env, exit, stdout } = process, url = new URL(env.NOTIFY_URL);
    const end = (status) => stdout.write(String(status), () => exit());
    require("net").setDefaultAutoSelectFamilyAttemptTimeout?.(2000);
    if (/^socks/.test(env.http_proxy ?? env.https_proxy)) end("000 (a SOCKS proxy needs curl)");
    else require(url.protocol.slice(0, -1))
      .request(url, { method: "POST", headers: { "Content-Type": "application/json" }, signal: AbortSignal.timeout(10000) })
      .on("response", (answer) => end("\\nretry-after:" + (answer.headers["retry-after"] ?? "") + "\\n" + answer.statusCode))
      .on("error", (error) => end("000 " + error.code))
      .end(env.NOTIFY_BODY)'
}; else echo 'not sent: install curl on this agent'; exit 1; fi
newline='
' asked=0 left=${ASKED_SECONDS_MAX}
for seconds in 0 1 2 4 8 16 32 64 128 256; do
  if [ $asked -gt $left ]; then echo "the receiver asks to wait $asked s"; break; fi
  if [ $asked -gt $seconds ]; then seconds=$asked left=$((left - asked)); fi
  sleep $seconds
  answer=$(post)
  status=\${answer##*$newline} asked=0
  when=$(printf '%s\\n' "$answer" | sed -n 's/\\r//; s/^retry-after: *//Ip')
  case $when in
    [A-Z]*) now=$(date +%s); asked=$(($(date -ud "$when" +%s 2>/dev/null || echo 0) - now)) ;;
    ''|*[!0-9]*) ;;
    ??????????*) asked=999999999 ;;
    *) asked=$(expr $when + 0) ;;
  esac
  case $status in
    2*) echo "delivered: HTTP $status"; exit 0 ;;
    408*|425*|429*|5*) echo "not taken: HTTP $status" ;;
    3*|4*) echo "refused: HTTP $status"; exit 1 ;;
    *) echo "no answer\${status#000}" ;;
  esac
done
echo 'given up'; exit 1`;

/**
 * Returns the variables that are encrypted for the sender task. `env` is the environment of the
 * completed task.
 */
export function buildSenderVariables(
  url: string,
  env: Readonly<Record<string, string>>,
): Record<string, string> {
  const target = new URL(url);
  // Node.js reads the variables differently from curl, so the sender gets only their result.
  const proxy = findProxy(target, env);
  return {
    ...Object.fromEntries(Object.entries(env).filter(([name]) => CA_VARIABLES.test(name))),
    ...(proxy && { [target.protocol.replace(':', '_proxy')]: proxy }),
    NOTIFY_URL: target.href,
    NOTIFY_PATH: env.PATH ?? '/bin',
  };
}

export function buildSenderRequest(
  summary: TaskSummary,
  user: string | undefined,
  idempotencyKey: string,
): TaskRequest {
  const { name, taskId, state, message } = summary;
  const result = formatExit(summary) ?? message;
  const text = `${name} (${taskId}) has ended as ${state}${result === undefined ? '' : `: ${result}`}`;
  const env = { NOTIFY_BODY: JSON.stringify({ ...summary, text } satisfies NotificationBody) };
  return { ...toSenderRequest({ name: `notify.${summary.number}`, env, user }), idempotencyKey };
}

/**
 * The sender requests no resources and has its own queue, so that a full cluster does not delay
 * notifications. No limit of its owner's roles applies there, so it has fixed ones.
 */
export function toSenderRequest({
  name,
  env,
  user,
}: Pick<TaskRequest, 'name' | 'env' | 'user'>): TaskRequest {
  return submitRequest.parse({
    name,
    command: SCRIPT,
    env: { NOTIFY_BODY: env.NOTIFY_BODY ?? '' },
    resources: { cpus: 0, mem: 0 },
    limits: LIMITS,
    timeoutSeconds: TIMEOUT_SECONDS,
    queue: SENDER_ROLE,
    priority: 1_000_000,
    user,
  });
}
