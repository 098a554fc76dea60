import { describe, expect, test } from 'vitest';
import { baseName, hashToBucket, parentPath, taskBuckets, validatePath } from './paths.ts';

describe('pathProblem', () => {
  test.each(['/', '/a', '/a/b', '/a.b/..c', '/zoo keeper/ü', `/${'x'.repeat(4000)}`])(
    '%s is valid',
    (path) => {
      expect(validatePath(path)).toBeUndefined();
    },
  );
  test.each([
    ['', 'empty'],
    ['a', 'begin with'],
    ['/a/', 'end with'],
    ['//', 'end with'],
    ['/a//b', 'empty node name'],
    ['/a/./b', 'relative'],
    ['/..', 'relative'],
    ['/a\u0000', 'U+0000'],
    ['/a\u001f', 'U+001f'],
    ['/a\u007f', 'U+007f'],
    ['/\ud800', 'U+d800'],
    ['/\uffff', 'U+ffff'],
    [`/${'x'.repeat(5000)}`, 'longer'],
    [`/${'€'.repeat(2000)}`, 'longer'],
  ])('%j is rejected: %s', (path, words) => {
    expect(validatePath(path)).toContain(words);
  });
  test('a sequential path may end with a slash or dots, because a number is appended', () => {
    for (const path of ['/', '/queue/', '/queue/.', '/queue/..'])
      expect(validatePath(path, true)).toBeUndefined();
    expect(validatePath('/queue/./', true)).toContain('relative paths');
    expect(validatePath('/queue//', true)).toContain('empty node name');
  });
});

test('parent and name', () => {
  expect([parentPath('/a'), parentPath('/a/b/c'), baseName('/a/b/c')]).toEqual(['/', '/a/b', 'c']);
});

test('ids spread evenly over all buckets', () => {
  const counts = new Map<string, number>(taskBuckets.map((bucket) => [bucket, 0]));
  for (let index = 0; index < 25_600; index++)
    counts.set(hashToBucket(`task-${index}`), (counts.get(hashToBucket(`task-${index}`)) ?? 0) + 1);
  expect(counts.size).toBe(256);
  expect(Math.min(...counts.values())).toBeGreaterThan(50);
  expect(Math.max(...counts.values())).toBeLessThan(170);
});
