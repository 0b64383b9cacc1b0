/** Rebuilds the records that depend on an object or a tombstone. */
import type { VolumeId } from '../../base/index.ts';
import { type ByteString, toBytes } from '../../mapper/index.ts';
import { bareEntry } from '../codec.ts';
import { parseSnapshotKey, snapshotKey } from '../core/keys.ts';
import { pathOf, type RecordOf } from './records.ts';
import type { RebuildStep, StepContext } from './step.ts';
import { isOldVersion } from './versions.ts';

/**
 * An owner drops each hidden snapshot that has no `s` key. The registry has a record for each, which bounds their
 * number.
 */
export function snapshotsStep({ findings }: StepContext): RebuildStep {
  const unreferenced = new Map<VolumeId, ByteString>();
  const references = new Map<VolumeId, ByteString>();
  return {
    visit({ kind, key, value }) {
      const id =
        (kind === 'o' || kind === 'v') && 'upload' in value ? value.snapshot?.id : kind === 'g' ? value.snapshot : null;
      if (id) unreferenced.set(id, key);
      if (kind === 's') references.set(parseSnapshotKey(toBytes(key)), key);
    },
    async finish() {
      for (const [id, key] of references)
        if (!unreferenced.delete(id)) findings.remove(key, `the reference to snapshot ${id} belongs to no object`);
      for (const [id, key] of unreferenced)
        findings.put(bareEntry(snapshotKey(id)), `the reference from ${pathOf(key)} to snapshot ${id} is missing`);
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
