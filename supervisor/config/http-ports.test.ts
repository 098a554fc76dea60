import { expect, test } from 'vitest';
import { getHttpPort, listHttpPorts } from './http-ports.ts';

test('masters and agents have distinct ports for every offset', () => {
  expect(listHttpPorts('master', 2, 0)).toEqual([5050, 5150]);
  expect(listHttpPorts('agent', 3, 0)).toEqual([5051, 5151, 5251]);
  expect(getHttpPort('master', 1, 10)).toBe(5110);
  for (let offset = 0; offset <= 30_000; offset += 1) {
    const ports = [...listHttpPorts('master', 9, offset), ...listHttpPorts('agent', 100, offset)];
    expect(new Set(ports).size).toBe(ports.length);
  }
});
