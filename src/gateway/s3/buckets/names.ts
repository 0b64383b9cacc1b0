/** The rules for the name of a new bucket. A container that Swift has created is a bucket under any name. */
import { isIPv4 } from 'node:net';

const LABEL = /^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/;

/** A name must be a host name, so that virtual-host addressing works. */
export function isBucketName(name: string): boolean {
  return name.length >= 3 && name.length <= 63 && name.split('.').every((label) => LABEL.test(label)) && !isIPv4(name);
}
