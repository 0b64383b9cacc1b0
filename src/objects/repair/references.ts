/** Rebuilds the records that depend on an object or a tombstone. */
import type { VolumeId } from '../../base/index.ts';
import { type ByteString, toBytes, toText } from '../../mapper/index.ts';
import { bareEntry, snapshotReferenceEntry } from '../codec.ts';
import { parseSnapshotKey, snapshotKey } from '../core/keys.ts';
import { type IndexRecord, pathOf, type RecordOf, type SurvivingRecords } from './records.ts';
import type { RebuildStep, StepContext } from './step.ts';
import { isOldVersion } from './versions.ts';

export function snapshotOf({ kind, value }: IndexRecord): VolumeId | null {
  if (kind === 'g') return value.snapshot;
  return (kind === 'o' || kind === 'v') && 'upload' in value ? (value.snapshot?.id ?? null) : null;
}

/** Whether a restored reference counts towards the account's limit. An old account record lacks that count. */
export async function countsSnapshots(records: SurvivingRecords, account: ByteString): Promise<boolean> {
  return (await records.get('a', [account]))?.value.hiddenSnapshots !== undefined;
}

/**
 * An owner drops each hidden snapshot that has no `s` key. The registry has a record for each, which bounds their
 * number.
 */
export function snapshotsStep({ records, findings }: StepContext): RebuildStep {
  const unreferenced = new Map<VolumeId, ByteString>();
  const references = new Map<VolumeId, ByteString>();
  return {
    visit(record) {
      const { kind, key } = record;
      const id = snapshotOf(record);
      if (id) unreferenced.set(id, key);
      if (kind === 's') references.set(parseSnapshotKey(toBytes(key)), key);
    },
    async finish() {
      for (const [id, key] of references)
        if (!unreferenced.delete(id)) findings.remove(key, `the reference to snapshot ${id} belongs to no object`);
      for (const [id, key] of unreferenced) {
        const account = key.slice(1, key.indexOf('\0'));
        const isCounted = await countsSnapshots(records, account);
        const entry = isCounted ? snapshotReferenceEntry(snapshotKey(id), toText(account)) : bareEntry(snapshotKey(id));
        findings.put(entry, `the reference from ${pathOf(key)} to snapshot ${id} is missing`);
      }
    },
  };
}

/** An unpacked image is deleted with the tombstone of its object. Without either, its blocks would stay for ever. */
export function unpackedImagesStep({ records, findings }: StepContext): RebuildStep {
  const images: RecordOf<'d'>[] = [];
  const catchUp = async () => {
    for (const { key, names } of images.splice(0)) {
      const object = await records.get('o', names.slice(0, 3));
      if (object?.value.upload === names[3] || (await records.get('g', names.slice(0, 4))) !== null) continue;
      if (await isOldVersion(records, names)) continue;
      findings.remove(key, `the unpacked image ${pathOf(key)} belongs to no object`);
    }
  };
  return { visit: (record) => void (record.kind === 'd' && images.push(record)), catchUp, finish: catchUp };
}
