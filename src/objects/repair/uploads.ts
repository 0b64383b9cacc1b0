/** Rebuilds what derives from the parts of multipart uploads: the size of each upload, and its share of the counts. */
import { type ByteString, toBytes } from '../../mapper/index.ts';
import { endedEntry, uploadCharge, uploadEntry } from '../multipart/records.ts';
import { pathOf, type RecordOf, type SurvivingRecords } from './records.ts';
import type { RebuildStep, StepContext } from './step.ts';

export interface UploadTotals {
  /** The key of the container. */
  readonly key: ByteString;
  uploads: number;
  /** The uploads that the account counts. */
  openUploads: number;
  partBytes: number;
  /** The best estimate of the container's creation time. */
  oldestMs: number;
}

async function partBytesOf(records: SurvivingRecords, { key }: RecordOf<'u'>): Promise<number> {
  let bytes = 0;
  for await (const { value } of records.all('e', `${key.slice(1)}\0`)) bytes += value.size;
  return bytes;
}

/** An upload that has lost parts stays: its completion is refused until the client has sent them again. */
export function uploadsStep({ records, findings }: StepContext): RebuildStep {
  const uploads: RecordOf<'u'>[] = [];
  /** The names of the uploads that have parts. */
  const withParts: (readonly ByteString[])[] = [];
  let last = '';
  const catchUp = async () => {
    for (const names of withParts.splice(0)) {
      if ((await records.get('u', names)) !== null || (await records.get('f', names)) !== null) continue;
      const key = `f${names.join('\0')}`;
      const entry = endedEntry(toBytes(key), { endedAtMs: 0, containerCreatedAtMs: 0, result: null });
      findings.put(entry, `the parts of ${pathOf(key)} belong to no multipart upload`);
    }
    for (const upload of uploads.splice(0)) {
      const { key, value } = upload;
      const bytes = await partBytesOf(records, upload);
      if (bytes === value.bytes) continue;
      // A completion in flight must read the parts again.
      const entry = uploadEntry(toBytes(key), { ...value, bytes, revision: value.revision + 1 });
      findings.put(entry, `multipart upload ${pathOf(key)} counts ${value.bytes} bytes, but has ${bytes}`);
    }
  };
  return {
    visit(record) {
      if (record.kind === 'u') uploads.push(record);
      if (record.kind !== 'e') return;
      const names = record.names.slice(0, 4);
      if (names.join('\0') !== last) withParts.push(names);
      last = names.join('\0');
    },
    catchUp,
    finish: catchUp,
  };
}

/** Yields the totals of each container that has unfinished uploads, in key order. */
export async function* uploadTotals(records: SurvivingRecords): AsyncGenerator<UploadTotals, void> {
  let totals: UploadTotals | null = null;
  for await (const upload of records.all('u')) {
    const { names, value } = upload;
    const key = `c${names[0]}\0${names[1]}`;
    if (totals !== null && totals.key !== key) {
      yield totals;
      totals = null;
    }
    totals ??= { key, uploads: 0, openUploads: 0, partBytes: 0, oldestMs: value.createdAtMs };
    totals.uploads++;
    if (value.metadataBytes) totals.openUploads++;
    totals.partBytes += uploadCharge({ ...value, bytes: await partBytesOf(records, upload) });
    totals.oldestMs = Math.min(totals.oldestMs, value.createdAtMs);
  }
  if (totals !== null) yield totals;
}
