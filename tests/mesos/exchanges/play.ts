/** Replays a recording, and separates intentional differences from failures. */
import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { IntentionalDifference } from './differences/difference.ts';
import { intentionalDifferences } from './differences/table.ts';
import { Player } from './player.ts';
import { readSteps } from './recording.ts';
import type { ReplayTarget } from './target.ts';

const RECORDED = join(import.meta.dirname, 'recorded');

export const recordingNames = readdirSync(RECORDED).map((name) => basename(name, '.json'));

/**
 * These were recorded in sequence from one master, so each shows state left by the recordings
 * listed for it.
 */
const predecessors: Readonly<Record<string, readonly string[]>> = {
  'old-endpoints': ['command-task'],
  'operator-reads': ['command-task', 'old-endpoints'],
  'operator-state': ['command-task', 'old-endpoints', 'operator-reads'],
  'flags-and-metrics': ['command-task', 'old-endpoints'],
  'event-stream': ['command-task', 'kill-task'],
  'tasks-in-state': ['command-task', 'kill-task', 'event-stream'],
};

export interface Outcome {
  /** One line per failure, such as `weights 3 GET /weights body[].weight: Mesos 1, ours 2`. */
  readonly failures: readonly string[];
  readonly intentional: readonly {
    readonly line: string;
    readonly difference: IntentionalDifference;
  }[];
}

export function getRecordingPath(name: string): string {
  return join(RECORDED, `${name}.json`);
}

/** Throws if the file cannot be read or is not a valid recording. */
export async function play(
  file: string,
  startTarget: () => Promise<ReplayTarget>,
): Promise<Outcome> {
  const name = basename(file, '.json');
  const text = readFileSync(file, 'utf8');
  const readRecording = (known: string) => readFileSync(getRecordingPath(known), 'utf8');
  const steps = readSteps(text);
  const earlierNames =
    (recordingNames.includes(name) && readRecording(name) === text && predecessors[name]) || [];
  const target = await startTarget();
  try {
    for (const earlier of earlierNames)
      await new Player(target, readSteps(readRecording(earlier)), true).play();
    const lines = await new Player(target, steps, earlierNames.length > 0).play();
    return classify(lines.map((line) => `${name} ${line}`));
  } finally {
    await target.close();
  }
}

function classify(lines: readonly string[]): Outcome {
  const findDifference = (line: string) =>
    intentionalDifferences.find(({ pattern }) => pattern.test(line));
  return {
    failures: lines.filter((line) => findDifference(line) === undefined),
    intentional: lines
      .filter(findDifference)
      .map((line) => ({ line, difference: findDifference(line)! })),
  };
}
