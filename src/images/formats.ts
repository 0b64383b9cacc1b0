/**
 * What an image is, by the endings of its name and by its content. Neither decides alone: a guest may have written to
 * its raw disk what looks like another format, and a name may be wrong.
 */
import { ArchipelagoError } from '../base/index.ts';

/** Where in an image the marks of all formats lie: within this many bytes of its beginning and of its end. */
export const MARKED_BYTES = 512;

/** Disks in a format that QEMU reads, by QEMU's name for it. */
export const DISK_DRIVERS = { qcow2: 'qcow2', vmdk: 'vmdk', vhdx: 'vhdx', vhd: 'vpc', vdi: 'vdi' } as const;
export type DiskFormat = keyof typeof DISK_DRIVERS;

/** Compressed files, with the program that unpacks standard input to standard output. */
export const UNPACKERS = {
  gz: ['gzip', '-dc'],
  xz: ['xz', '-dc'],
  // With the largest window that a file may ask for.
  zst: ['zstd', '-dc', '--long=31'],
  bz2: ['bzip2', '-dc'],
} as const;
export type PackedFormat = keyof typeof UNPACKERS;

export type ImageFormat = 'raw' | DiskFormat | PackedFormat | 'ova';
export const IMAGE_FORMATS = ['raw', ...Object.keys(DISK_DRIVERS), ...Object.keys(UNPACKERS), 'ova'] as ImageFormat[];

export const isDisk = (format: string): format is DiskFormat => format in DISK_DRIVERS;
export const isPacked = (format: string): format is PackedFormat => format in UNPACKERS;

/** Endings other than the format's own name. */
const ENDINGS: Readonly<Record<string, ImageFormat>> = { vpc: 'vhd', zstd: 'zst', gzip: 'gz', tar: 'ova' };

interface Mark {
  readonly format: string;
  readonly at: number;
  /** One character a byte. */
  readonly bytes: string;
}

const MARKS: readonly Mark[] = [
  { format: 'qcow2', at: 0, bytes: 'QFI\xfb' },
  { format: 'vmdk', at: 0, bytes: 'KDMV' },
  { format: 'vmdk', at: 0, bytes: 'COWD' },
  { format: 'vmdk', at: 0, bytes: '# Disk DescriptorFile' },
  { format: 'vhdx', at: 0, bytes: 'vhdxfile' },
  { format: 'vhd', at: 0, bytes: 'conectix' },
  { format: 'vdi', at: 64, bytes: '\x7f\x10\xda\xbe' },
  { format: 'gz', at: 0, bytes: '\x1f\x8b\x08' },
  { format: 'xz', at: 0, bytes: '\xfd7zXZ\0' },
  { format: 'zst', at: 0, bytes: '\x28\xb5\x2f\xfd' },
  { format: 'bz2', at: 0, bytes: 'BZh' },
  { format: 'ova', at: 257, bytes: 'ustar' },
  // Known, so that they do not become disks that cannot boot; what to do with them is for their own programs.
  { format: 'zip', at: 0, bytes: 'PK\x03\x04' },
  { format: '7z', at: 0, bytes: '7z\xbc\xaf\x27\x1c' },
  { format: 'rar', at: 0, bytes: 'Rar!\x1a\x07' },
  { format: 'lz4', at: 0, bytes: '\x04\x22\x4d\x18' },
  { format: 'lzip', at: 0, bytes: 'LZIP' },
  { format: 'lzop', at: 0, bytes: '\x89LZO\0' },
  { format: 'qed', at: 0, bytes: 'QED\0' },
  { format: 'parallels', at: 0, bytes: 'WithoutFreeSpace' },
  { format: 'parallels', at: 0, bytes: 'WithouFreSpacExt' },
  { format: 'simg', at: 0, bytes: '\x3a\xff\x26\xed' },
  { format: 'vma', at: 0, bytes: 'VMA\0' },
];

/** Of a fixed VHD, and of Apple's disk images, which are marked at their end alone. */
const END_MARKS: readonly Mark[] = [
  { format: 'vhd', at: 0, bytes: 'conectix' },
  { format: 'dmg', at: 0, bytes: 'koly' },
];

/** `end` holds the last MARKED_BYTES, or nothing where they are not to be had. */
export function formatByContent(start: Uint8Array, end: Uint8Array): string {
  const isMarked =
    (bytes: Uint8Array) =>
    ({ at, bytes: mark }: Mark) =>
      Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1', at, at + mark.length) === mark;
  return MARKS.find(isMarked(start))?.format ?? END_MARKS.find(isMarked(end))?.format ?? 'raw';
}

/** A failed download often leaves the server's error page, in HTML or XML, under the name of the image. */
export function isWebPage(start: Uint8Array): boolean {
  return /^\s*<(!doctype html|!--|html|head|body|title|h1|\?xml|error)/i.test(new TextDecoder().decode(start));
}

export function formatByName(fileName: string | null): ImageFormat {
  const ending = /\.([^.]+)$/.exec(fileName ?? '')?.[1]?.toLowerCase() ?? '';
  return ENDINGS[ending] ?? IMAGE_FORMATS.find((format) => format === ending) ?? 'raw';
}

/** The name of what is inside: `disk.qcow2` of `disk.qcow2.xz`. */
export function withoutEnding(fileName: string | null): string | null {
  return fileName?.replace(/\.[^.]+$/, '') ?? null;
}

export interface Appearance {
  /** Of the image, for messages. */
  readonly what: string;
  /** What was asked for; null to go by name and content, `auto` by the content alone. */
  readonly asked: ImageFormat | 'auto' | null;
  readonly named: ImageFormat;
  readonly found: string;
  /** Whether this is what was found inside of the file that was given. */
  readonly isInner: boolean;
}

/** What to take an image for. Refuses where that is not certain. */
export function chooseFormat({ what, asked, named, found, isInner }: Appearance): ImageFormat {
  if (asked === 'raw' && !isInner) return 'raw';
  if (asked === 'auto' || asked === found || (asked === null && named === found)) return known(found, what);
  // `--format` says what the disk is; a wrapping that name and content agree on is taken off first.
  if (asked !== null && isDisk(asked) && named === found && (isPacked(found) || found === 'ova')) return found;
  if (asked !== null)
    throw new ArchipelagoError(
      'invalid-argument',
      `${what} is not in ${asked} format`,
      found === 'raw' ? {} : { hint: `it looks like ${found}` },
    );
  if (found === 'raw') {
    throw new ArchipelagoError('invalid-argument', `${what} is named like ${named}, but its content is not`, {
      hint: 'look whether it is complete; --format raw takes its bytes as they are',
    });
  }
  const asItIs = isInner ? 'unpack it yourself and import that with --format raw' : '--format raw';
  throw new ArchipelagoError('invalid-argument', `${what} looks like ${found}`, {
    hint: `add --format ${known(found, what)} to take the disk that is in it, or ${asItIs} to take its bytes as they are`,
  });
}

function known(found: string, what: string): ImageFormat {
  const format = IMAGE_FORMATS.find((each) => each === found);
  if (format !== undefined) return format;
  throw new ArchipelagoError('invalid-argument', `${what} looks like ${found}, which cannot be imported`, {
    hint: 'unpack or convert it first; --format raw takes its bytes as they are',
  });
}
