/** Parsers of a length-prefixed text with one bug each, which prove that the fuzzer can fail. */
import { ArchipelagoError } from '../../../src/base/index.ts';
import { checkStream, type FuzzTarget } from '../oracle.ts';

const SAMPLE = Buffer.from('\0\0\0\x04text');

function plant(parse: (length: number, text: Buffer) => unknown): FuzzTarget {
  return (mutator) => {
    const input = mutator.bytes(SAMPLE);
    if (input.length < 4) throw new ArchipelagoError('corrupt', 'the length is missing');
    return parse(input.readUInt32BE(), input.subarray(4));
  };
}

export const PLANTED: Readonly<Record<string, FuzzTarget>> = {
  'planted-crash': plant((length, text) => text.readUInt8(length - 1)),
  'planted-wrapped-crash': plant((length, text) => {
    try {
      text.readUInt8(length - 1);
    } catch (error) {
      throw ArchipelagoError.from(error, 'parsing');
    }
  }),
  'planted-loop': plant((length, text) => {
    for (let at = 0; at < text.length; ) at += length;
  }),
  'planted-wait': plant((length, text) => new Promise<void>((resolve) => length <= text.length && resolve())),
  'planted-buffer': plant((length) => Buffer.allocUnsafe(length)),
  'planted-heap': plant((length) => Array.from({ length: length >>> 20 }, () => new Array(1 << 20).fill(0))),
  'planted-line-separators': plant((length, text) => {
    if (length !== text.length) throw new ArchipelagoError('corrupt', 'one\u2028two\u2029three');
  }),
  'planted-split': (mutator) => checkStream(mutator, SAMPLE, async ([first], { record }) => record(first![3])),
};
