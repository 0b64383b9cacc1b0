/** The names of RBD images, the output of `rbd`, and the record that an export leaves in an image. */
import assert from 'node:assert/strict';
import { extentAt, mergeRanges, totalBytesOf } from '../../../src/images/ranges.ts';
import { parseRbdOutput, type RbdOutputs } from '../../../src/images/rbd-output.ts';
import { parseRecord } from '../../../src/images/rbd-record.ts';
import { importTagOf, isFirstSnapshot } from '../../../src/images/rbd-snapshot-names.ts';
import { canBeOpened, imageIdentity, parseRbd, qemuNameOf, snapshotIdentity } from '../../../src/images/rbd-tool.ts';
import type { Mutator } from '../mutator.ts';

const SIZE_BYTES = 1 << 30;
const TIME = 'Fri Jan  1 10:00:00 2027';
const ADDRESS = '127.0.0.1:0/123';
const INFO = {
  ...{ id: '10ab', size: SIZE_BYTES, objects: 256, features: ['fast-diff'], flags: [], create_timestamp: TIME },
  parent: { pool: 'vms', pool_namespace: '', image: 'base', id: '10aa', snapshot: 'gold', overlap: SIZE_BYTES },
};
const RECORD = {
  image: imageIdentity(INFO),
  link: { snapshot: 's', state: 'a' },
  partial: { base: 'a', targets: ['b'] },
};
const SNAPSHOT = { id: 4, name: 'archipelago-import-0123abcd-0123abcd.first', size: SIZE_BYTES, timestamp: TIME };

export function fuzzRbd(mutator: Mutator): void {
  const read = <Command extends keyof RbdOutputs>(command: Command, sample: RbdOutputs[Command]) =>
    parseRbdOutput(command, mutator.json(sample, 0.2), 'the image');

  const name = parseRbd(`rbd:${mutator.text('vms/tenant/web\\:1@monday:conf=/etc/ceph.conf:id=admin', 0.3)}`);
  const reread = parseRbd(qemuNameOf(name));
  assert.deepEqual({ ...reread, options: reread.options.slice(0, -2) }, name, 'QEMU and rbd open the same image');

  const info = read('info', INFO);
  for (const snapshot of read('snap ls', [SNAPSHOT, { ...SNAPSHOT, id: 5, namespace: { type: 'group' } }])) {
    assert.doesNotMatch(snapshotIdentity(INFO, snapshot), /NaN|undefined/);
    for (const use of [importTagOf, isFirstSnapshot]) use(snapshot.name);
    canBeOpened(snapshot);
  }
  const changes = read(
    'diff',
    [0, 5000, 1 << 22].map((offset) => ({ offset, length: 512 })),
  );
  const merged = mergeRanges(changes, info.size);
  assert(totalBytesOf(merged) <= info.size);
  for (const { offset, length } of changes)
    assert(length === 0 || offset >= info.size || extentAt(merged, offset, 1).allocated, 'no change is lost');

  for (const { address } of read('status', { watchers: [{ address: ADDRESS }] }).watchers) address.trim();
  for (const { locker } of read('lock ls', [{ id: 'auto 1', locker: 'client.1', address: ADDRESS }])) locker.trim();
  const { record } = read('image-meta list', { record: mutator.json(RECORD, 0.3) });
  const { link, partial } = parseRecord(record, info);
  assert(link === undefined || typeof link.state === 'string');
  assert(partial === undefined || Array.isArray(partial.targets));
}
