/** The paired MD5 of a digest thread, compared with `node:crypto`. */
import { createHash, hash, randomBytes } from 'node:crypto';
import { expect, it, onTestFinished, vi } from 'vitest';
import { digestOf } from '../../../src/objects/core/hashes.ts';
import { DigestQueue, type DigestRequest } from '../../../src/objects/data/digest-queue.ts';
import { Md5 } from '../../../src/objects/data/md5.ts';
import { longOnly } from '../../support/long-only.ts';

const KIB = 1024;
const BYTES = randomBytes(2048 * KIB);

/** Advances the queue `slices` times after each request, and then to its end. */
function resultsOf(requests: readonly DigestRequest[], slices = 0): unknown[] {
  const results: unknown[] = [];
  const queue = new DigestQueue((request, result) => {
    expect(request === requests[results.length]).toBe(true);
    results.push(result);
  });
  for (const request of requests) {
    queue.add(request);
    for (let slice = 0; slice < slices && !queue.isEmpty; slice++) queue.advance();
  }
  while (!queue.isEmpty) queue.advance();
  return results;
}

/** Each body starts at its own offset, which is not aligned. */
const blockOf = (body: number, start: number, end: number) =>
  ({ kind: 'md5', body, bytes: BYTES.subarray(body + start, body + end) }) as const;
const md5Of = (body: number, end: number) => hash('md5', BYTES.subarray(body, body + end));

it('pads a body of each length, alone and beside others', () => {
  const lengths = [...Array(200).keys()];
  const requests = lengths.map((length) => blockOf(length, 0, length));
  const expected = lengths.map((length) => md5Of(length, length));
  expect(resultsOf(requests, 9)).toEqual(expected);
  expect(resultsOf(requests)).toEqual(expected);
  expect(resultsOf(requests.toReversed())).toEqual(expected.toReversed());
});

it.each([0, 1, 2, 3])('responds in order while bodies overtake each other, at %i slices per request', (slices) => {
  const block = { kind: 'block', bytes: BYTES.subarray(0, 300 * KIB), isHashed: true } as const;
  const steps: [DigestRequest, unknown][] = [
    [blockOf(1, 0, 1000 * KIB), md5Of(1, 1000 * KIB)],
    [blockOf(1, 1000 * KIB, 1200 * KIB + 5), md5Of(1, 1200 * KIB + 5)],
    [blockOf(2, 0, 200 * KIB), md5Of(2, 200 * KIB)],
    [block, digestOf(block.bytes, true)],
    [blockOf(2, 200 * KIB, 500 * KIB + 63), md5Of(2, 500 * KIB + 63)],
    [{ kind: 'close', body: 2 }, undefined],
    [blockOf(3, 0, 1500 * KIB), md5Of(3, 1500 * KIB)],
    [blockOf(2, 0, 130 * KIB), md5Of(2, 130 * KIB)],
  ];
  const requests = steps.map(([request]) => request);
  expect(resultsOf(requests, slices)).toEqual(steps.map(([, result]) => result));
});

it('pairs a block with one that is half done', () => {
  const paired = vi.spyOn(Md5.prototype, 'updateWith');
  onTestFinished(() => paired.mockRestore());
  resultsOf([blockOf(1, 0, 1024 * KIB), blockOf(2, 0, 1024 * KIB)], 4);
  expect(paired.mock.calls.reduce((sum, [units]) => sum + units.byteLength, 0)).toBe(512 * KIB);
});

it('refuses a block after one that ends within a unit', () => {
  expect(() => resultsOf([blockOf(1, 0, 65), blockOf(1, 65, 129)])).toThrow(/only the last block/);
});

longOnly(it)('encodes a length of more than 32 bits', () => {
  const [ours, reference] = [new Md5(), createHash('md5')];
  for (let bytes = 0; bytes <= 2 ** 29; bytes += BYTES.byteLength) {
    ours.update(BYTES);
    reference.update(BYTES);
  }
  expect(ours.digest(new Uint8Array())).toBe(reference.digest('hex'));
});
