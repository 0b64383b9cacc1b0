/** A backup target as the engine uses it: the plaintext of its files, and the names of its chunks. */
import type { TargetAccess } from '../../api/backups.ts';
import { sha256 } from './format.ts';
import { forwardTo, type Transport, type TransportOptions, withTransport } from './transport.ts';

/** A read throws `corrupt` if the file fails its authentication. Listings report stored sizes. */
export interface Target extends Transport {
  readonly isEncrypted: boolean;
  /** Returns the 64 hexadecimal digits that name a chunk with this data. */
  hash(data: Uint8Array): Promise<string>;
  /** Returns the size of the file that stores content of this length. */
  storedSize(contentBytes: number): number;
}

export function plainTarget(transport: Transport): Target {
  return {
    ...forwardTo(transport),
    isEncrypted: false,
    hash: async (data) => sha256(data),
    storedSize: (contentBytes) => contentBytes,
  };
}

export function withTarget<Result>(
  location: string,
  options: TransportOptions & TargetAccess,
  work: (target: Target) => Promise<Result>,
): Promise<Result> {
  return withTransport(location, options, (transport) => work(plainTarget(transport)));
}
