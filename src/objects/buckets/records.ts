/** The stored form of bucket claims and configurations. */
import { createHash } from 'node:crypto';
import type { TableEntry } from '../../mapper/index.ts';
import { bucketKey, configurationKey } from '../core/keys.ts';
import { recordCodec } from '../record-codec.ts';
import type { ConfigurationName } from './calls.ts';

/** Leaves space for the key within the 64 KiB of an index entry. */
export const MAX_CONFIGURATION_BYTES = 60 << 10;
const REVISION_BYTES = 16;

export interface BucketConfiguration {
  /** A digest of the text. A cache by revision is thus never stale, even after a repair or a recovery. */
  readonly revision: string;
  /** JSON that the feature defines. */
  readonly text: string;
}

/** A repair stores this for a configuration that it cannot recover, because a lost Deny must not become "no policy". */
export const LOST: BucketConfiguration = { revision: '', text: '' };

const claims = recordCodec<{ readonly account: string }>('bucket claim', { account: { id: 1, type: 'string' } });
const configurations = recordCodec<BucketConfiguration>('bucket configuration', {
  revision: { id: 1, type: 'string' },
  text: { id: 2, type: 'string' },
});

export const revisionOf = (text: string): string =>
  createHash('sha256').update(text).digest().toString('base64url', 0, REVISION_BYTES);

/** Returns the account that holds the claim. */
export const claimantOf = (entry: TableEntry | null): string | null => entry && claims.decode(entry.value).account;

export const claimEntry = (bucket: string, account: string): TableEntry => ({
  key: bucketKey(bucket),
  value: claims.encode({ account }),
  blocks: [],
});

export function configurationOf(entry: TableEntry | null): BucketConfiguration | null {
  if (entry === null) return null;
  const { revision, text } = configurations.decode(entry.value);
  return { revision, text };
}

export const configurationEntry = (name: ConfigurationName, configuration: BucketConfiguration): TableEntry => ({
  key: configurationKey(name.kind, name),
  value: configurations.encode(configuration),
  blocks: [],
});
