/** The responses to four-letter words. The coord closes the connection after sending one. */

import { formatAverage, hex, NOT_SERVING, type ServerReport } from '../stats/report.ts';
import { countItems, type TextPieces } from '../stats/text-output.ts';
import { configurationLines, environmentLines } from './configuration.ts';
import { connectionLine, countWatches, sessionsDump } from './connections.ts';
import { formatValue, fullVersion, monitorValues, summaryValues } from './monitor.ts';
import type { FourLetterWord } from './names.ts';

/**
 * For `crst` and `srst` this only returns the confirmation; the gateway performs the reset. A word
 * that is not whitelisted gets a refusal.
 */
export function answerWord(
  word: FourLetterWord,
  whitelist: readonly FourLetterWord[],
  report: ServerReport,
): TextPieces {
  if (!whitelist.includes(word))
    return [`${word} is not executed because it is not in the whitelist.`];
  if (!report.isServing && !withoutQuorum.has(word))
    return [word === 'isro' ? 'null' : `${NOT_SERVING}\n`];
  const answer = answers[word](report);
  return typeof answer === 'string' ? [answer] : answer;
}

/** These words describe the process, and work without a quorum. */
const withoutQuorum: ReadonlySet<FourLetterWord> = new Set(['ruok', 'envi']);

const answers: Readonly<Record<FourLetterWord, (report: ServerReport) => string | TextPieces>> = {
  ruok: () => 'imok',
  srvr: (report) => `${versionHeader(report)}${statistics(report)}`,
  *stat(report) {
    yield `${versionHeader(report)}Clients:\n`;
    yield* connections(report, false);
    yield statistics(report);
  },
  envi: environmentLines,
  mntr: (report) =>
    lines(
      [...monitorValues(report), ...summaryValues(report)].map(
        (value) => `zk_${value.name}\t${formatValue(value)}`,
      ),
    ),
  conf: configurationLines,
  cons: (report) => connections(report, true),
  crst: () => 'Connection stats reset.\n',
  srst: () => 'Server stats reset.\n',
  dirs: ({ dataBytes, logBytes }) => `datadir_size: ${dataBytes}\nlogdir_size: ${logBytes}\n`,
  dump: sessionsDump,
  *wchs(report) {
    const sessions = yield* countItems(report.watchesBySession);
    const paths = yield* countItems(report.watchesByPath);
    const total = yield* countWatches(report);
    yield `${sessions} connections watching ${paths} paths\nTotal watches:${total}\n`;
  },
  wchc: (report) => groups(report.watchesBySession),
  wchp: (report) => groups(report.watchesByPath),
  isro: ({ mode }) => (mode === 'read-only' ? 'ro' : 'rw'),
  hash: ({ digests }) =>
    lines(digests.map(({ zxid, digest }) => `${hex(zxid)}: ${BigInt.asIntN(64, digest)}`)),
};

/** Readiness checks look for the version line and for the absence of the read-only line. */
function versionHeader(report: ServerReport): string {
  const version = `Zookeeper version: ${fullVersion(report)}\n`;
  return report.mode === 'read-only'
    ? `${version}READ-ONLY mode; serving only read-only clients\n`
    : version;
}

function statistics(report: ServerReport): string {
  const { min, avg, max } = report.latencyMs;
  const { last, min: minBytes, max: maxBytes } = report.proposalBytes;
  return lines([
    `Latency min/avg/max: ${min}/${formatAverage(avg)}/${max}`,
    `Received: ${report.received}`,
    `Sent: ${report.sent}`,
    `Connections: ${report.connectionCount}`,
    `Outstanding: ${report.outstanding}`,
    `Zxid: ${hex(report.zxid)}`,
    `Mode: ${report.mode}`,
    `Node count: ${report.nodeCount}`,
    ...(report.mode === 'leader'
      ? [`Proposal sizes last/min/max: ${last}/${minBytes}/${maxBytes}`]
      : []),
  ]);
}

function* connections(report: ServerReport, isFull: boolean): Generator<string> {
  for (const connection of report.connections) yield `${connectionLine(connection, isFull)}\n`;
  yield '\n';
}

type PathOrSession = string | bigint;

function* groups(
  grouped: Iterable<readonly [PathOrSession, Iterable<PathOrSession>]>,
): Generator<string> {
  const format = (item: PathOrSession) => (typeof item === 'string' ? item : hex(item));
  for (const [key, values] of grouped) {
    yield `${format(key)}\n`;
    for (const value of values) yield `\t${format(value)}\n`;
  }
  yield '\n';
}

const lines = (all: readonly string[]) => all.map((line) => `${line}\n`).join('');
