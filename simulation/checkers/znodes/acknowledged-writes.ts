/**
 * Checks durability and atomicity against the final tree: acknowledged writes are present,
 * definitely rejected writes are absent, and a multi is applied completely or not at all. A lost
 * update shows as two replies with the same version of a znode.
 */

import type { Violations } from '../../core/violations.ts';
import type { FinalTree, History, HistoryEntry } from '../../records/znode-history.ts';
import { workloadPaths } from '../../records/znode-paths.ts';

const CHECKER = 'acknowledged-writes-present';

export function checkAcknowledgedWrites(
  history: History,
  final: FinalTree,
  violations: Violations,
): void {
  const report = (text: string) => violations.report(CHECKER, text);
  checkSequential(history, final, report);
  checkSets(history, final, report);
  checkRefused(history, final, report);
  checkPair(final, report);
}

type Report = (text: string) => void;

function checkSequential(history: History, final: FinalTree, report: Report): void {
  const deleted = new Map<string, HistoryEntry>();
  for (const entry of history.entries)
    if (entry.operation === 'delete') deleted.set(entry.path, entry);
  const present = new Map<string, string>();
  for (const [path, node] of final.nodes) {
    if (!path.startsWith(`${workloadPaths.queue}/`)) continue;
    const duplicate = present.get(node.data);
    if (duplicate !== undefined)
      report(`one create produced two znodes: ${duplicate} and ${path} (${node.data})`);
    present.set(node.data, path);
  }
  const named = new Map<string, string>();
  for (const entry of history.entries) {
    if (entry.operation !== 'create' || entry.createdPath === undefined) continue;
    if (entry.written === undefined) continue;
    const earlierWrite = named.get(entry.createdPath);
    if (earlierWrite !== undefined)
      report(`${entry.createdPath} was returned for both ${earlierWrite} and ${entry.written}`);
    named.set(entry.createdPath, entry.written);
    const removal = deleted.get(entry.createdPath);
    const node = final.nodes.get(entry.createdPath);
    if (removal === undefined && node === undefined)
      report(`${entry.createdPath} (${entry.written}) was acknowledged but is missing`);
    if (removal?.outcome === 'ok' && node !== undefined)
      report(`${entry.createdPath} was acknowledged as deleted but still exists`);
    if (node !== undefined && node.data !== entry.written)
      report(`${entry.createdPath} contains ${node.data}, but ${entry.written} was written`);
  }
}

function checkSets(history: History, final: FinalTree, report: Report): void {
  const byVersion = new Map<string, string>();
  for (const entry of history.entries) {
    if ((entry.operation !== 'set' && entry.operation !== 'multi') || entry.outcome !== 'ok')
      continue;
    const { path, version, written } = entry;
    if (version === undefined || written === undefined) continue;
    const key = `${path} ${version}`;
    const other = byVersion.get(key);
    if (other !== undefined)
      report(`version ${version} of ${path} was acknowledged for ${other} and for ${written}`);
    byVersion.set(key, written);
    const node = final.nodes.get(path);
    if (node === undefined) report(`${path} is missing, although ${written} was acknowledged`);
    else if (node.version < version)
      report(`${path} ends with version ${node.version}, but ${version} was acknowledged`);
    else if (node.version === version && node.data !== written)
      report(
        `${path} contains ${node.data} at version ${version}, but ${written} was acknowledged`,
      );
  }
  for (const entry of history.entries) {
    if (entry.operation !== 'get' || entry.outcome !== 'ok') continue;
    const written = byVersion.get(`${entry.path} ${entry.version}`);
    if (written !== undefined && entry.read !== written)
      report(
        `${entry.path} version ${entry.version} was read as ${entry.read}, but ${written} was written`,
      );
  }
}

function checkRefused(history: History, final: FinalTree, report: Report): void {
  const refused = new Set<string>();
  for (const entry of history.entries)
    if (entry.outcome === 'failed' && entry.written !== undefined && !isOwn(entry.path))
      refused.add(entry.written);
  const check = (path: string, data: string) => {
    if (refused.has(data))
      report(`${path} contains ${data}, which was rejected with a definite error`);
  };
  for (const [path, node] of final.nodes) check(path, node.data);
  for (const entry of history.entries)
    if (entry.operation === 'get' && entry.read !== undefined) check(entry.path, entry.read);
}

function checkPair(final: FinalTree, report: Report): void {
  const [a, b] = workloadPaths.pair.map((path) => final.nodes.get(path));
  if (a !== undefined && b !== undefined && (a.data !== b.data || a.version !== b.version))
    report(`a multi was applied partially: ${JSON.stringify(a)} and ${JSON.stringify(b)}`);
}

/** A session's private znode holds a plain counter, whose values are not unique. */
function isOwn(path: string): boolean {
  return path.startsWith(workloadPaths.own(''));
}
