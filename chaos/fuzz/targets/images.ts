/** What imports read from disk images: stated sizes, OVF descriptors, snapshot tables, references and headers. */
import assert from 'node:assert/strict';
import { crc32 } from 'node:zlib';
import { ArchipelagoError, SECTOR_BYTES } from '../../../src/base/index.ts';
import { readDiskBytes } from '../../../src/gateway/files/web/images/disk-size.ts';
import type { Entry } from '../../../src/gateway/files/web/places.ts';
import type { ImageSource } from '../../../src/images/copy.ts';
import { parseManifest, selectDisk } from '../../../src/images/ovf.ts';
import { qcow2Snapshots, withActiveSnapshot } from '../../../src/images/qcow2-snapshots.ts';
import { referencesOf } from '../../../src/images/references.ts';
import { HEAD_BYTES, statedSize } from '../../../src/images/stated-size.ts';
import type { Session } from '../../../src/object-client/protocol.ts';
import { bigEndian, type Mutator } from '../mutator.ts';

/** By offset. A string is Latin-1. */
type Fields = Readonly<Record<number, string | Buffer>>;

const MAX_READ_BYTES = 2 << 20;

const littleEndian = (width: number, value: number) => bigEndian(width, value).reverse();
const missing = (what: string) => new ArchipelagoError('not-found', `there is no ${what}`);
const isByteCount = (value: number) => Number.isSafeInteger(value) && value >= 0;

/** Damages single fields, which a mutation of the whole file would rarely hit. */
function layOut(mutator: Mutator, sizeBytes: number, fields: Fields): Buffer {
  const file = Buffer.alloc(sizeBytes);
  const entries = Object.entries(fields);
  for (const [at, field] of entries) {
    const bytes = typeof field === 'string' ? Buffer.from(field, 'latin1') : field;
    mutator.bytes(bytes, 1 / (entries.length + 1)).copy(file, Number(at));
  }
  return file;
}

function sourceOf(file: Buffer): ImageSource {
  return {
    sizeBytes: file.length,
    async read(offset, length) {
      assert(isByteCount(offset) && isByteCount(length) && length <= MAX_READ_BYTES, `${length} bytes at ${offset}`);
      return Buffer.from(file.subarray(offset, offset + length));
    },
    close: async () => undefined,
  };
}

const BOOT = { 11: littleEndian(2, 512), 510: '\x55\xaa' };
const partition = (at: number, type: number, start: number): Fields => ({
  [at]: Buffer.of(0, 0, 0, 0, type),
  [at + 8]: littleEndian(4, start),
  [at + 12]: littleEndian(4, 2048),
});
const GPT = { ...BOOT, ...partition(446, 0xee, 1), 512: 'EFI PART', 524: littleEndian(4, 92) };
const DISKS: readonly Fields[] = [
  { ...BOOT, ...partition(446, 0x83, 2048), ...partition(462, 0x83, 4096) },
  { ...GPT, 544: littleEndian(8, 9999) },
  { 32768: '\x01CD001', 32848: littleEndian(4, 99), 32852: bigEndian(4, 99), 32896: littleEndian(2, 2048) },
  { 0: 'XFSB', 4: bigEndian(4, 4096), 8: bigEndian(8, 99) },
  { ...BOOT, 3: 'NTFS    ', 40: littleEndian(8, 99) },
  { 3: 'EXFAT   ', 72: littleEndian(8, 99), 108: Buffer.of(9) },
  { ...BOOT, 19: littleEndian(2, 0), 32: littleEndian(4, 99), 82: 'FAT32' },
  { 0: 'hsqs', 28: littleEndian(2, 4), 40: littleEndian(8, 9999) },
  { 512: 'LABELONE', 532: littleEndian(4, 32), 536: 'LVM2 001', 576: littleEndian(8, 9999) },
  { 1028: littleEndian(4, 99), 1048: littleEndian(4, 2), 1080: '\x53\xef', 1120: '\x80', 1360: littleEndian(4, 1) },
  { 65600: '_BHRfS_M', 65745: littleEndian(8, 9999) },
];

export function fuzzStatedSize(mutator: Mutator): void {
  const head = layOut(mutator, HEAD_BYTES, { ...(mutator.chance(0.2) && mutator.pick(DISKS)), ...mutator.pick(DISKS) });
  if (head.includes('EFI PART')) head.writeUInt32LE(crc32(head.subarray(512, 512 + 92)), 528);
  const stated = statedSize(mutator.bytes(head, 0.2));
  if (stated !== null) assert(Number.isInteger(stated.bytes) && stated.bytes > 0);
  // One sample can overwrite the fields of another.
  else if (mutator.hasMutated) throw missing('stated size');
}

const OVF = `<?xml version="1.0"?><!-- <Disk fileRef="no"/> --><ovf:Envelope><References>
<File ovf:id="f" ovf:href="my%20disk&amp;.vmdk" ovf:size="30" ovf:chunkSize="20" ovf:compression='gzip'/></References>
<DiskSection><![CDATA[<File/>]]><Disk ovf:diskId="a" ovf:fileRef="f" ovf:format="http://example.org/vmdk.html"/>
<Disk ovf:diskId="blank" ovf:capacity="1"/></DiskSection></ovf:Envelope>`;
const MEMBERS = ['vm/a.ovf', 'vm/my disk&.vmdk.000000000', 'vm/my disk&.vmdk.000000001', 'vm/a.mf', 'vm/a.iso'];
const MANIFEST = `SHA256(a.ovf)= ${'ab'.repeat(32)}\nSHA1 (my disk&.vmdk.000000000) = ${'0F'.repeat(20)}\n`;

export function fuzzOvf(mutator: Mutator): void {
  for (const { algorithm } of parseManifest('vm/a.mf', mutator.text(MANIFEST, 0.3)).values())
    assert.match(algorithm, /^sha(1|256|512)$/);
  const hasOvf = mutator.chance(0.9);
  const members = mutator
    .list(hasOvf ? MEMBERS : ['disk.raw.gz', 'notes'], 0.2)
    .map((name) => ({ name: mutator.text(name, 0.05), sizeBytes: mutator.number(15, 0.05) }));
  const disk = selectDisk('a.ova', members, hasOvf ? { name: MEMBERS[0]!, text: mutator.text(OVF, 0.8) } : null);
  assert(disk.chunks.length > 0 && disk.chunks.every((chunk) => members.includes(chunk)));
  assert(disk.leftBehind.join().length < 4000, 'warnings have a bounded length');
}

const QCOW2 = { 0: 'QFI\xfb', 4: bigEndian(4, 3), 24: bigEndian(8, 1 << 30), 32: bigEndian(4, 0) };

function snapshotEntry(at: number, extraBytes: number): Fields {
  return {
    [at]: bigEndian(8, 65_536),
    [at + 8]: bigEndian(4, 2),
    [at + 12]: bigEndian(2, 1, 7),
    [at + 16]: bigEndian(4, 1_700_000_000, 5),
    [at + 36]: bigEndian(4, extraBytes),
    ...(extraBytes > 0 && { [at + 40]: bigEndian(8, 0), [at + 48]: bigEndian(8, 1 << 20) }),
    [at + 40 + extraBytes]: '1monday!',
  };
}

export async function fuzzQcow2Snapshots(mutator: Mutator): Promise<void> {
  const table = { 60: bigEndian(4, 2), 64: bigEndian(8, 112), ...snapshotEntry(112, 16), ...snapshotEntry(176, 0) };
  const file = sourceOf(mutator.bytes(layOut(mutator, 256, { ...QCOW2, ...table }), 0.4));
  for (const snapshot of await qcow2Snapshots(file, 'a.qcow2')) {
    const header = Buffer.from(await (await withActiveSnapshot(file, snapshot)).read(0, SECTOR_BYTES));
    assert.equal(Number(header.readBigUInt64BE(24)), snapshot.sizeBytes);
  }
}

const QCOW2_REFERENCES = {
  ...{ ...QCOW2, 8: bigEndian(8, 200), 16: bigEndian(4, 4), 72: bigEndian(8, 4), 100: bigEndian(4, 104) },
  ...{ 104: bigEndian(4, 0xe2792aca, 3), 112: 'raw', 120: bigEndian(4, 0x44415441, 4), 128: 'data', 200: 'base' },
};
const SPARSE_VMDK = { 0: 'KDMV', 12: littleEndian(8, 2048), 28: littleEndian(8, 1), 36: littleEndian(8, 2) };
const DESCRIPTOR = `# Disk DescriptorFile
CID=12ab\nparentCID=34cd\nparentFileNameHint="base.vmdk"\nRW 2048 SPARSE "a.vmdk"\n`;

export async function fuzzReferences(mutator: Mutator): Promise<void> {
  const text = (more = '') => Buffer.from(mutator.text(DESCRIPTOR + more, 0.7));
  const [format, create] = mutator.pick([
    ['qcow2', () => layOut(mutator, 256, QCOW2_REFERENCES)],
    ['vmdk', () => Buffer.concat([layOut(mutator, SECTOR_BYTES, SPARSE_VMDK), text()])],
    ['vmdk', () => text('RDONLY 8 FLAT "b.vmdk" 16\r\nRW 8 ZERO\n')],
    ['vhd', () => layOut(mutator, 1024, { 512: 'conectix', 572: bigEndian(4, 3) })],
  ] as const);
  const { descriptor } = await referencesOf(sourceOf(mutator.bytes(create(), 0.3)), format, 'the image');
  // An import writes these fields into a descriptor of its own.
  for (const { sectors, offset, fileName } of descriptor?.extents ?? [])
    assert.match(`${sectors} ${offset} ${fileName}`, /^\d+ \d+ [^"\n]+$/);
}

const HEADERS: readonly (readonly [sizeBytes: number, Fields])[] = [
  [512, QCOW2],
  [512, SPARSE_VMDK],
  [512, { 0: 'COWD', 12: littleEndian(4, 99) }],
  [512, { 0: 'conectix', 48: bigEndian(8, 9999) }],
  [512, { 64: '\x7f\x10\xda\xbe', 368: littleEndian(8, 9999) }],
  [
    200_000,
    {
      0: 'vhdxfile',
      1056: Buffer.from('2442a52f1bcd7648b2115dbed83bf4b8', 'hex'),
      1072: littleEndian(4, 1024),
      2048: littleEndian(8, 1 << 30),
      196624: Buffer.from('06a27c8b90479a4bb8fe575f050f886e', 'hex'),
      196640: littleEndian(8, 1024),
    },
  ],
];

/** The files page reads a header with range requests. */
export async function fuzzImageHeader(mutator: Mutator): Promise<void> {
  const file = mutator.bytes(layOut(mutator, ...mutator.pick(HEADERS)), 0.3);
  const send = async ({ headers }: { headers: { range: string } }) => {
    const [, first, last] = /^bytes=(\d+)-(\d+)$/.exec(headers.range)!;
    return { status: 206, body: file.subarray(Number(first), Number(last) + 1) };
  };
  const image = { account: 'acme', bucket: 'images', name: 'a', bytes: file.length } as Entry;
  const sizeBytes = await readDiskBytes({ send } as unknown as Session, image);
  // An image without a known signature counts as raw.
  if (sizeBytes === null || sizeBytes === file.length) throw missing('size in the header');
  assert(Number.isInteger(sizeBytes) && sizeBytes > file.length);
}
