import { describe, expect, it } from 'vitest';
import { RunRecord } from '../checker/run-record.ts';
import { SessionChecker } from './session-checker.ts';

function collectViolations(
  tell: (checker: SessionChecker, record: RunRecord) => void,
): readonly string[] {
  const record = new RunRecord();
  tell(new SessionChecker('c', record), record);
  return record.violations;
}

describe('a correctly served session', () => {
  it.each<[string, (checker: SessionChecker) => void]>([
    [
      'zxids increase or stay equal',
      (checker) => {
        checker.reply('get', 7, checker.zxid);
        checker.reply('get', 7, checker.zxid);
        checker.reply('set', 9, checker.zxid);
      },
    ],
    [
      'a lower zxid in the reply to a concurrent request',
      (checker) => {
        const minZxid = checker.zxid;
        checker.reply('set', 9, minZxid);
        checker.reply('get', 8, minZxid);
      },
    ],
    [
      'the event comes first',
      (checker) => {
        checker.observeVersion('/a', 1, true);
        checker.observeVersion('/a', 1, true);
        checker.event('/a');
        checker.observeVersion('/a', 2);
      },
    ],
    [
      'a change of another node, or without a watch',
      (checker) => {
        checker.observeVersion('/a', 1, true);
        checker.observeVersion('/b', 1);
        checker.observeVersion('/b', 2);
      },
    ],
    [
      'a watch that was lost with its connection',
      (checker) => {
        checker.observeVersion('/a', 1, true);
        checker.watchesLost();
        checker.observeVersion('/a', 2);
      },
    ],
    [
      'numbers rise, with gaps',
      (checker) => {
        checker.sequentialCreated('/q/n-0000000000');
        checker.sequentialCreated('/q/n-0000000003');
      },
    ],
  ])('%s', (_name, tell) => {
    expect(collectViolations(tell)).toEqual([]);
  });
});

describe('an incorrectly served session', () => {
  it.each<[string, (checker: SessionChecker, record: RunRecord) => void, string]>([
    [
      'a zxid decreases',
      (checker) => {
        checker.reply('set', 9, checker.zxid);
        checker.reply('get', 8, checker.zxid);
      },
      'c: get was answered at zxid 8 after 9',
    ],
    [
      'a read shows a change before its event arrives',
      (checker) => {
        checker.observeVersion('/a', 1, true);
        checker.observeVersion('/a', 2);
        checker.event('/a');
      },
      'c: read version 2 of /a before the event of its watch at version 1',
    ],
    [
      'the read that sets the watch again shows the change',
      (checker) => {
        checker.observeVersion('/a', 1, true);
        checker.observeVersion('/a', 2, true);
      },
      'c: read version 2 of /a before the event of its watch at version 1',
    ],
    [
      'a number falls',
      (checker) => {
        checker.sequentialCreated('/q/n-0000000003');
        checker.sequentialCreated('/q/n-0000000002');
      },
      'c: was given /q/n-0000000002 after number 3',
    ],
    [
      'another session was given the same number',
      (checker, record) => {
        checker.sequentialCreated('/q/n-0000000003');
        new SessionChecker('d', record).sequentialCreated('/q/n-0000000003');
      },
      'd was given /q/n-0000000003 a second time',
    ],
  ])('%s', (_name, tell, violation) => {
    expect(collectViolations(tell)).toEqual([violation]);
  });
});
