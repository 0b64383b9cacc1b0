/** The `origin` of a disk, as Ganeti and Kubernetes take it. It needs no browser. */
import { shellWord } from '../../../web/texts.ts';
import { type Place, SNAPSHOTS } from '../places.ts';

const IMAGE_NAME = /\.(raw|img|qcow2?|vmdk|vhdx?|vdi|ova|iso|diskdump)(\.(gz|xz|zst|bz2))?$/i;
export const IMAGES = 'images';

/** A clone detects the format from the content, so this only decides where the page offers the origin. */
export function isImage({ bucket, name }: Place): boolean {
  return bucket === SNAPSHOTS || bucket === IMAGES || IMAGE_NAME.test(name);
}

export function originOf({ account, bucket, name }: Place): string {
  return bucket === SNAPSHOTS ? name : `object:/${account}/${bucket}/${name}`;
}

/**
 * `account` gets the snapshots of the disk. Ganeti splits the option at each comma that has no backslash. An unknown
 * size becomes the placeholder `SIZE`.
 */
export function ganetiOption(image: Place, account: string, diskBytes: number | null): string {
  const size = diskBytes === null ? 'SIZE' : `${Math.max(1, Math.ceil(diskBytes / 2 ** 30))}g`;
  const origin = originOf(image).replace(/[\\,]/g, '\\$&');
  return `--disk ${shellWord(`0:size=${size},provider=archipelago,origin=${origin},account=${account}`)}`;
}

/** A JSON string is also a YAML scalar. */
export function storageClassFields(image: Place, account: string): string {
  const [origin, owner] = [originOf(image), account].map((text) => JSON.stringify(text));
  return `provisioner: csi.archipelago\nparameters:\n  origin: ${origin}\n  account: ${owner}`;
}
