import { describe, expect, test } from 'vitest';
import { formatQuota, parseQuota } from './role-quota.ts';

test.each([
  ['cpus=4,mem=8G', { amounts: { cpus: 4_000, mem: 8_192_000 } }, 'cpus=4,mem=8G'],
  [' cpus = 0.5 , mem = 512 ', { amounts: { cpus: 500, mem: 512_000 } }, 'cpus=0.5,mem=512M'],
  ['mem=1.5GiB', { amounts: { mem: 1_536_000 } }, 'mem=1536M'],
  ['disk=2tb,mem=512k', { amounts: { disk: 2_097_152_000, mem: 500 } }, 'disk=2T,mem=0.5M'],
  ['gpus=0,ports=10', { amounts: { gpus: 0, ports: 10_000 } }, 'gpus=0,ports=10'],
  ['licence=3', { amounts: { licence: 3_000 } }, 'licence=3'],
  [{ cpus: 4, mem: 8192 }, { amounts: { cpus: 4_000, mem: 8_192_000 } }, 'cpus=4,mem=8G'],
  ['cpus=0.0004', { amounts: { cpus: 1 } }, 'cpus=0.001'],
  ['25%', { fraction: 0.25 }, '25%'],
  ['7 %', { fraction: 0.07 }, '7%'],
  ['33.3%', { fraction: 33.3 / 100 }, '33.3%'],
  ['0%', { fraction: 0 }, '0%'],
])('%j round-trips through parsing and formatting', (input, bound, text) => {
  expect(parseQuota(input)).toEqual(bound);
  expect(formatQuota(parseQuota(input))).toBe(text);
  expect(parseQuota(text)).toEqual(bound);
});

describe('is rejected with a reason', () => {
  test.each([
    ['', 'expected an amount such as "cpus=4,mem=8G", or a percentage such as "25%"'],
    ['much', 'expected an amount such as'],
    [{}, 'expected an amount such as'],
    ['cpus=1=2', 'expected an amount such as'],
    ['101%', 'a percentage is at most 100%'],
    ['-5%', 'expected an amount such as'],
    ['cpu=4', 'unknown resource "cpu": write "cpus"'],
    [{ memory: 1 }, 'unknown resource "memory": write "mem"'],
    ['constructor=1', 'unknown resource "constructor": the name is reserved'],
    ['__proto__=1', 'unknown resource "__proto__": resource names consist of letters'],
    ['cpus=4G', '"cpus" takes a number: cpus=4'],
    ['cpus=-1', '"cpus" takes a number: cpus=4'],
    ['mem=lots', '"mem" takes MiB, or K, M, G or T: mem=8G'],
    ['cpus=1,cpus=2', '"cpus" is given twice'],
    [{ cpus: -1 }, '"cpus" is a number from 0 to 1000000'],
    [{ mem: 8_589_934_592 }, '"mem" is a number from 0 to 1000000000'],
  ])('%j', (input, message) => {
    expect(() => parseQuota(input)).toThrow(SyntaxError);
    expect(() => parseQuota(input)).toThrow(message);
  });
});
