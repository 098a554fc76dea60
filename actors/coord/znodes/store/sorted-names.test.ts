import { expect, test } from 'vitest';
import { SortedNames } from './sorted-names.ts';

test('names equal a sorted array across adds and deletes that split and empty blocks', () => {
  const names = new SortedNames();
  const expected = new Set<string>();
  const toName = (index: number) => `${['a', 'B', 'ä', '漢'][index % 4]}${(index * 7919) % 3001}`;
  const compare = () => {
    const sorted = [...expected].sort();
    expect([...names]).toEqual(sorted);
    for (const after of ['', 'B', 'a1', 'a1500x', '漢999', '漢a', ...sorted.slice(250, 260)])
      expect(names.list(after, 600)).toEqual(sorted.filter((name) => name > after).slice(0, 600));
  };
  for (let index = 0; index < 5000; index++) {
    names.add(toName(index % 4000));
    expected.add(toName(index % 4000));
  }
  compare();
  for (const isDeleted of [(name: string) => name.startsWith('a'), () => true]) {
    for (const name of [...expected, 'absent'].filter(isDeleted)) {
      names.delete(name);
      expected.delete(name);
    }
    compare();
  }
});
