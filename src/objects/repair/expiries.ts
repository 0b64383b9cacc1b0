/**
 * Rebuilds expiry keys. They sort by time and objects by name, so a merge cannot compare them. Instead the checksums of
 * expected keys are added to hash buckets, and those of stored keys subtracted. Only the keys of a bucket that does not
 * come to zero are looked up.
 */
import { crc32, isZero } from '../../base/index.ts';
import { type ByteString, hashOf, toByteString, toBytes } from '../../mapper/index.ts';
import { bareEntry } from '../codec.ts';
import { expiriesFrom } from '../core/keys.ts';
import { pathOf, type RecordOf } from './records.ts';
import type { RebuildStep, StepContext } from './step.ts';

const BUCKETS = 1 << 16;

export function expiriesStep({ records, findings }: StepContext): RebuildStep {
  const sums = new Int32Array(BUCKETS);
  const bucketOf = (key: ByteString) => hashOf(key) & (BUCKETS - 1);
  const isSuspect = (key: ByteString) => sums[bucketOf(key)] !== 0;
  return {
    visit(record) {
      const key = record.kind === 'o' ? expectedKey(record) : record.kind === 'x' ? record.key : null;
      if (key !== null) sums[bucketOf(key)]! += (record.kind === 'o' ? 1 : -1) * (crc32(toBytes(key)) | 1);
    },
    async finish() {
      if (isZero(new Uint8Array(sums.buffer))) return;
      for await (const object of records.all('o')) {
        const key = expectedKey(object);
        if (key === null || !isSuspect(key) || (await records.get('x', [key.slice(1)])) !== null) continue;
        findings.put(bareEntry(toBytes(key)), `the expiry key of ${pathOf(object.key)} is missing`);
      }
      for await (const { key, names } of records.all('x')) {
        if (!isSuspect(key)) continue;
        const object = await records.get('o', names.slice(1));
        if (object === null || expectedKey(object) !== key)
          findings.remove(key, `the expiry key ${pathOf(key)} belongs to no object`);
      }
    },
  };
}

function expectedKey({ key, value: { deleteAt } }: RecordOf<'o'>): ByteString | null {
  return deleteAt === null ? null : `${toByteString(expiriesFrom(deleteAt))}\0${key.slice(1)}`;
}
