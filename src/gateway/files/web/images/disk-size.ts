/** Reads the virtual size of the disk in an image from the image's header. It needs no browser. */
import type { Session } from '../../../../object-client/protocol.ts';
import { expectStatus } from '../../../../object-client/responses.ts';
import { displayName, type Entry, SNAPSHOTS } from '../places.ts';

/** The bytes beyond the end of the image are zeros. */
type Reader = (offset: number, length: number) => Promise<DataView>;

interface Format {
  readonly at: number;
  /** Latin-1: one character per byte. */
  readonly signature: string;
  /** Missing if only unpacking the whole image gives the size. */
  sizeOf?(header: DataView, read: Reader): bigint | Promise<bigint | null>;
}

const HEADER_BYTES = 512;
const SECTOR_BYTES = 512n;

/** The formats that a clone detects, in the order of src/images/formats.ts. A fixed VHD is a raw disk with a footer. */
const FORMATS: Readonly<Record<string, Format>> = {
  qcow2: { at: 0, signature: 'QFI\xfb', sizeOf: (header) => header.getBigUint64(24) },
  vmdk: { at: 0, signature: 'KDMV', sizeOf: (header) => header.getBigUint64(12, true) * SECTOR_BYTES },
  esxVmdk: { at: 0, signature: 'COWD', sizeOf: (header) => BigInt(header.getUint32(12, true)) * SECTOR_BYTES },
  vmdkDescriptor: { at: 0, signature: '# Disk DescriptorFile' },
  vhdx: { at: 0, signature: 'vhdxfile', sizeOf: (_, read) => readVhdxSize(read) },
  vhd: { at: 0, signature: 'conectix', sizeOf: (header) => header.getBigUint64(48) },
  vdi: { at: 64, signature: '\x7f\x10\xda\xbe', sizeOf: (header) => header.getBigUint64(368, true) },
  gz: { at: 0, signature: '\x1f\x8b\x08' },
  xz: { at: 0, signature: '\xfd7zXZ\0' },
  zst: { at: 0, signature: '\x28\xb5\x2f\xfd' },
  bz2: { at: 0, signature: 'BZh' },
  ova: { at: 257, signature: 'ustar' },
};

/** Returns a size that a clone of the image fits into, or null if the header does not have one. */
export async function readDiskBytes(session: Session, image: Entry): Promise<number | null> {
  const fileBytes = image.bytes!;
  if (image.bucket === SNAPSHOTS) return fileBytes;
  const read = readerOf(session, image);
  const header = await read(0, HEADER_BYTES);
  const format = Object.values(FORMATS).find(({ at, signature }) => hasBytes(header, at, signature));
  if (format === undefined) return fileBytes;
  const size = (await format.sizeOf?.(header, read)) ?? null;
  // A saved snapshot is cloned as a raw disk, whatever header its guest has written.
  return size === null ? null : Math.max(Number(size), fileBytes);
}

function readerOf(session: Session, image: Entry): Reader {
  return async (offset, length) => {
    const bytes = new Uint8Array(length);
    if (offset < image.bytes!) {
      const response = await session.send({
        method: 'GET',
        resource: [image.account, image.bucket, image.name],
        headers: { range: `bytes=${offset}-${offset + length - 1}` },
        maxBodyBytes: length,
      });
      bytes.set(expectStatus(`cannot read “${displayName(image)}”`, response, 206).body ?? []);
    }
    return new DataView(bytes.buffer);
  };
}

const hasBytes = (view: DataView, at: number, text: string): boolean =>
  [...text].every((character, index) => view.getUint8(at + index) === character.charCodeAt(0));

const VHDX = {
  regionTableOffset: 192 << 10,
  tableBytes: 64 << 10,
  entryBytes: 32,
  /** The GUIDs as they are stored. */
  metadataRegion: '\x06\xa2\x7c\x8b\x90\x47\x9a\x4b\xb8\xfe\x57\x5f\x05\x0f\x88\x6e',
  virtualDiskSize: '\x24\x42\xa5\x2f\x1b\xcd\x76\x48\xb2\x11\x5d\xbe\xd8\x3b\xf4\xb8',
};

/** The region table has the offset of the metadata table, which has the relative offset of the size. */
async function readVhdxSize(read: Reader): Promise<bigint | null> {
  const findEntry = async (tableOffset: number, headerBytes: number, guid: string) => {
    const table = await read(tableOffset, VHDX.tableBytes);
    for (let at = headerBytes; at + VHDX.entryBytes <= VHDX.tableBytes; at += VHDX.entryBytes)
      if (hasBytes(table, at, guid)) return new DataView(table.buffer, at + guid.length);
    return null;
  };
  const region = await findEntry(VHDX.regionTableOffset, 16, VHDX.metadataRegion);
  if (region === null) return null;
  const regionOffset = Number(region.getBigUint64(0, true));
  const item = await findEntry(regionOffset, 32, VHDX.virtualDiskSize);
  return item && (await read(regionOffset + item.getUint32(0, true), 8)).getBigUint64(0, true);
}
