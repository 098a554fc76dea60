/**
 * Builds the task that sends a completion webhook. It runs on an agent under the account of the
 * completed task, so it can reach only what that task could reach, and nothing private to the
 * masters (decision 32).
 */

import { SENDER_HEADER, SENDER_ROLE } from '#protocol/tasks/notification-senders.ts';
import type { NotificationBody, TaskSummary } from '#protocol/tasks/task-completion.ts';
import { submitRequest, type TaskRequest } from '#protocol/tasks/task-request.ts';
import { formatExit } from '#protocol/tasks/text/format-result.ts';

/** The submitter's proxy and CA variables. */
const NETWORK_VARIABLES =
  /^((https?|all|no)_proxy|SSL_CERT_(FILE|DIR)|CURL_CA_BUNDLE|NODE_EXTRA_CA_CERTS)$/i;

/** The script's pauses and requests take at most 611 s. */
const TIMEOUT_SECONDS = 720;
/** Enough for Node.js, whose threads count as processes. */
const LIMITS = { cpus: 0.25, mem: 128, processes: 64 };

/**
 * Uses curl, or Node.js where curl is missing, as in our image. Both print the HTTP status and do
 * not follow redirects. The URL never appears in the output or in arguments, which every user on
 * the host could read. The submitter's PATH is searched only if the agent has neither program,
 * because it lets the submitter choose what runs.
 */
const SCRIPT = `${SENDER_HEADER}command -v curl >/dev/null || command -v node >/dev/null || PATH=$PATH:$NOTIFY_PATH
export no_proxy="localhost,127.0.0.1,::1,$no_proxy,$NO_PROXY"
if command -v curl >/dev/null; then post() {
  printf 'url = "%s"\\n' "$NOTIFY_URL" | curl -q -gs -K - -m 10 -o /dev/null -w '%{http_code}' \\
    -H 'Content-Type: application/json' --data-raw "$NOTIFY_BODY" || echo " (curl's error $?)"
}; elif command -v node >/dev/null; then post() {
  NODE_USE_ENV_PROXY=1 node -e 'const { env, exit, stdout } = process, url = new URL(env.NOTIFY_URL);
    const end = (status) => stdout.write(String(status), () => exit());
    require(url.protocol.slice(0, -1))
      .request(url, { method: "POST", headers: { "Content-Type": "application/json" }, signal: AbortSignal.timeout(10000) })
      .on("response", (answer) => end(answer.statusCode)).on("error", (error) => end("000 " + error.code))
      .end(env.NOTIFY_BODY)'
}; else echo 'not sent: install curl on this agent'; exit 1; fi
for seconds in 0 1 2 4 8 16 32 64 128 256; do
  sleep $seconds
  status=$(post)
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
  const web = Object.entries(env).filter(([name]) => NETWORK_VARIABLES.test(name));
  return {
    ...Object.fromEntries(web),
    NOTIFY_URL: new URL(url).href,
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
