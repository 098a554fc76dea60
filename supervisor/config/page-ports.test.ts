import { expect, test } from 'vitest';
import { pagePort, pagePorts } from './page-ports.ts';

test('masters and agents have ports of their own, whatever the offset', () => {
  expect(pagePorts('master', 2, 0)).toEqual([5050, 5150]);
  expect(pagePorts('agent', 3, 0)).toEqual([5051, 5151, 5251]);
  expect(pagePort('master', 1, 10)).toBe(5110);
  for (let offset = 0; offset <= 30_000; offset += 1) {
    const ports = [...pagePorts('master', 9, offset), ...pagePorts('agent', 100, offset)];
    expect(new Set(ports).size).toBe(ports.length);
  }
});
