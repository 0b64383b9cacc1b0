/** A backup target as the engine uses it: the plaintext of its files, and the names of its chunks. */
import type { TargetAccess } from '../../api/backups/backups.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { hashChunk } from '../../crypto/chunk-hash.ts';
import { encryptedSize, prefixSize } from '../../crypto/cipher.ts';
import { readKeyFile } from '../../crypto/key-file.ts';
import { KeyError } from './errors.ts';
import { TargetIdentity } from './identity.ts';
import type { TargetKeys } from './inspect.ts';
import { forwardTo, type Transport, type TransportOptions, type Upload, withTransport } from './transport.ts';

/** A read throws `corrupt` if the file fails its authentication. Listings report stored sizes. */
export interface Target extends Transport {
  readonly identity: TargetIdentity;
  readonly isEncrypted: boolean;
  /** Returns the 64 hexadecimal digits that name a chunk with this data. */
  hash(data: Uint8Array): Promise<string>;
  /** Returns the size of the file that stores content of this length. */
  storedSize(contentBytes: number): number;
  /** Only for the salvage of a file whose content has checksums of its own. */
  readUnauthenticated(key: string, maxBytes: number): Promise<Buffer | null>;
}

export const plainTarget = (transport: Transport) => targetOver(transport, new TargetIdentity(transport, {}));

/** Throws for a wrong or missing key, and for a plain target where `keys` requires an encrypted one. */
export async function openTarget(transport: Transport, keys: TargetKeys): Promise<Target> {
  const identity = new TargetIdentity(transport, keys);
  await identity.open();
  return targetOver(transport, identity);
}

export async function withTarget<Result>(
  location: string,
  options: TransportOptions & TargetAccess & TargetKeys & { readonly readKeyFile?: typeof readKeyFile },
  work: (target: Target) => Promise<Result>,
): Promise<Result> {
  const keys = {
    ...options,
    key: options.keyFile === undefined ? options.key : await (options.readKeyFile ?? readKeyFile)(options.keyFile),
  };
  return withTransport(location, options, async (transport) => {
    const target = await openTarget(transport, keys).catch(async (error: unknown) => {
      if (!(error instanceof KeyError) || options.asOf === undefined) throw error;
      // The key may have changed since that time.
      const exportKey = async (current: Transport) => (await openTarget(current, keys)).identity.master?.export();
      const key = await withTransport(location, { ...options, asOf: undefined }, exportKey).catch(() => {
        // If the current slots do not help, the first error is the cause.
      });
      if (key === undefined) throw error;
      return openTarget(transport, { key });
    });
    return work(target);
  });
}

/** Markers stay empty, so that a full target can still be pruned. No data depends on their authenticity. */
function targetOver(transport: Transport, identity: TargetIdentity): Target {
  return {
    ...forwardTo(transport),
    identity,
    get isEncrypted() {
      return identity.isEncrypted;
    },
    hash: (data) => identity.master?.hash(data) ?? hashChunk(data),
    storedSize: (bytes) => (identity.isEncrypted && bytes > 0 ? encryptedSize(bytes) : bytes),
    async read(key, maxBytes) {
      if (!identity.isEncrypted) return transport.read(key, maxBytes);
      const file = await transport.read(key, prefixSize(maxBytes));
      if (file === null || file.length === 0) return file;
      const content = identity.master!.decrypt(key, file, maxBytes, file);
      if (content !== null) return content;
      throw new ArchipelagoError('corrupt', `${transport.name}/${key} is damaged: it fails its authentication`, {
        hint: 'the file was altered, truncated or swapped; replace it with an intact copy',
      });
    },
    async readUnauthenticated(key, maxBytes) {
      const file = await transport.read(key, prefixSize(maxBytes));
      return file && (identity.master?.decryptUnauthenticated(key, file) ?? file);
    },
    async write(key, content, substitute) {
      const { master } = identity;
      if (master === null || content.length === 0) return transport.write(key, content, substitute);
      const seal = (upload: Upload): Upload => [upload[0], master.encrypt(...upload)];
      return transport.write(...seal([key, content]), substitute && (() => seal(substitute())));
    },
  };
}
