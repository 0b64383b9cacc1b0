/**
 * Parses an image's references to other files: backing files, parents and external data files. The image's author chose
 * these names, so they must not be opened without a check. Layouts: QEMU's docs/interop/qcow2.txt, and VMware's Virtual
 * Disk Format 5.0.
 */
import { ArchipelagoError } from '../base/index.ts';
import type { ImageSource } from './copy.ts';
import type { DiskFormat } from './formats.ts';

type ImageBytes = Pick<ImageSource, 'sizeBytes' | 'read'>;

const QCOW2_HEADER_BYTES = 104;
const QCOW2_EXTERNAL_DATA = 4n;
const QCOW2_BACKING_FORMAT = 0xe2792aca;
const QCOW2_DATA_FILE = 0x44415441;
/**
 * The qcow2 header and backing file name are in the first cluster, which has at most this size. A VMDK descriptor is no
 * larger.
 */
const MAX_HEADER_BYTES = 2 * 1024 * 1024;
const MAX_DESCRIPTOR_BYTES = 1024 * 1024;
const SECTOR_BYTES = 512;
const NO_PARENT = 'ffffffff';
const VHD_DIFFERENCING = 4;

export interface References {
  /** The backing file. `format` is QEMU's driver name, or null if the image does not record it. */
  readonly backing: { readonly name: string; readonly format: string | null } | null;
  /** The external raw data file of a qcow2 image. */
  readonly dataFile: string | null;
  /** The extents that a VMDK descriptor lists. */
  readonly extents: readonly VmdkExtent[] | null;
}

/** An extent line of a VMDK descriptor. `fileName` is null for a zero extent. */
export interface VmdkExtent {
  readonly sectors: string;
  readonly kind: string;
  readonly fileName: string | null;
  readonly offset: string;
}

const NONE: References = { backing: null, dataFile: null, extents: null };

export async function referencesOf(file: ImageBytes, format: DiskFormat, what: string): Promise<References> {
  if (format === 'qcow2') return qcow2References(await bytesAt(file, 0, MAX_HEADER_BYTES));
  if (format === 'vmdk') return vmdkReferences(file, what);
  if (format === 'vhd') {
    const size = file.sizeBytes ?? 0;
    const footer = await bytesAt(file, Math.max(0, size - SECTOR_BYTES), SECTOR_BYTES);
    if (footer.length === SECTOR_BYTES && footer.readUInt32BE(60) === VHD_DIFFERENCING) {
      throw new ArchipelagoError('invalid-argument', `${what} is a differencing image`, {
        hint: 'merge it into its parent first',
      });
    }
  }
  // QEMU itself rejects a VDI or VHDX image that has a parent.
  return NONE;
}

function qcow2References(header: Buffer): References {
  if (header.length < QCOW2_HEADER_BYTES) return NONE;
  const isOld = header.readUInt32BE(4) < 3;
  const extensions = extensionsOf(header, isOld ? 72 : header.readUInt32BE(100));
  const nameAt = Number(header.readBigUInt64BE(8));
  const name = header.toString('utf8', nameAt, nameAt + header.readUInt32BE(16));
  const hasDataFile = !isOld && (header.readBigUInt64BE(72) & QCOW2_EXTERNAL_DATA) !== 0n;
  return {
    ...NONE,
    backing: nameAt === 0 ? null : { name, format: extensions.get(QCOW2_BACKING_FORMAT) ?? null },
    dataFile: hasDataFile ? (extensions.get(QCOW2_DATA_FILE) ?? '') : null,
  };
}

/**
 * Parses header extensions: type (4), length (4), and that many bytes, padded to a multiple of 8. Type 0 ends the list.
 */
function extensionsOf(header: Buffer, start: number): Map<number, string> {
  const extensions = new Map<number, string>();
  for (let at = start; at + 8 <= header.length; ) {
    const type = header.readUInt32BE(at);
    const length = header.readUInt32BE(at + 4);
    if (type === 0) break;
    extensions.set(type, header.toString('utf8', at + 8, at + 8 + length));
    at += 8 + Math.ceil(length / 8) * 8;
  }
  return extensions;
}

async function vmdkReferences(file: ImageBytes, what: string): Promise<References> {
  const header = await bytesAt(file, 0, SECTOR_BYTES);
  const magic = header.toString('latin1', 0, 4);
  if (magic === 'COWD') return NONE;
  if (magic !== 'KDMV') return descriptorReferences(await bytesAt(file, 0, MAX_DESCRIPTOR_BYTES), what);
  // With a capacity of zero, QEMU would look for the data in other files.
  if (header.length < SECTOR_BYTES || header.readBigUInt64LE(12) === 0n)
    throw new ArchipelagoError('corrupt', `${what} has a header without a size`);
  const at = Number(header.readBigUInt64LE(28)) * SECTOR_BYTES;
  const length = Math.min(Number(header.readBigUInt64LE(36)) * SECTOR_BYTES, MAX_DESCRIPTOR_BYTES);
  if (at === 0 || length === 0) return NONE;
  // The extent that an embedded descriptor names is this file itself.
  return { ...NONE, backing: parentOf((await bytesAt(file, at, length)).toString('utf8')) };
}

function descriptorReferences(bytes: Buffer, what: string): References {
  const text = bytes.toString('utf8');
  const lines = text.split(/\r?\n/).filter((line) => /^\s*(RW|RDONLY|NOACCESS)\s/i.test(line));
  const extents = lines.map((line): VmdkExtent => {
    const match = /^\s*\w+\s+(\d+)\s+(FLAT|SPARSE|ZERO|VMFS|VMFSSPARSE)(?:\s+"([^"]+)"(?:\s+(\d+))?)?\s*$/.exec(line);
    if (match === null || (match[2] === 'ZERO') !== (match[3] === undefined)) {
      throw new ArchipelagoError('invalid-argument', `${what} has an unsupported extent description: ${line.trim()}`);
    }
    return { sectors: match[1]!, kind: match[2]!, fileName: match[3] ?? null, offset: match[4] ?? '0' };
  });
  if (extents.length === 0) throw new ArchipelagoError('corrupt', `${what} is a VMDK descriptor without extents`);
  return { ...NONE, backing: parentOf(text), extents };
}

function parentOf(descriptor: string): References['backing'] {
  const parent = /^\s*parentCID\s*=\s*([0-9a-f]+)/im.exec(descriptor)?.[1]?.toLowerCase() ?? NO_PARENT;
  if (parent === NO_PARENT) return null;
  return { name: /^\s*parentFileNameHint\s*=\s*"([^"]*)"/im.exec(descriptor)?.[1] ?? '', format: 'vmdk' };
}

async function bytesAt(file: ImageBytes, offset: number, length: number): Promise<Buffer> {
  return offset < (file.sizeBytes ?? 0) ? Buffer.from(await file.read(offset, length)) : Buffer.alloc(0);
}
