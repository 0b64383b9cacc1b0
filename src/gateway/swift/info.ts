/** Returns the capabilities for `/info`, on which Swift's clients and tests rely. */

import { CREDENTIAL_LIMITS } from '../../base/index.ts';
import {
  BLOCK_BYTES,
  HEADER_LIMITS,
  MANIFEST_LIMITS,
  MAX_CONTAINER_BYTES,
  MAX_HASHES,
  MAX_NAME_BYTES,
  MAX_OBJECT_BYTES,
  MAX_RETENTION_MS,
  SHARING_LIMITS,
} from '../../objects/index.ts';
import { MAX_REMOVED } from './bulk.ts';
import { POLICY } from './containers.ts';
import { BLOCK_HASH } from './hashmaps.ts';
import { MAX_LINK_ROWS } from './link-folders.ts';
import { MAX_LISTED } from './listing.ts';
import { MAX_HEADER_BYTES } from './metadata.ts';
import { MAX_CHECKED } from './moves.ts';
import { SEARCH_LIMITS } from './search.ts';
import { DIGESTS, SIGNED_METHODS } from './temporary-urls.ts';
import { TICKET_LIMITS } from './tickets/issue.ts';

export function infoOf(version: string): object {
  return {
    swift: {
      version,
      max_file_size: MAX_OBJECT_BYTES,
      max_object_name_length: MAX_NAME_BYTES,
      max_container_name_length: MAX_CONTAINER_BYTES,
      max_meta_count: HEADER_LIMITS.count,
      max_meta_name_length: HEADER_LIMITS.nameBytes,
      max_meta_value_length: HEADER_LIMITS.valueBytes,
      max_meta_overall_size: HEADER_LIMITS.bytes,
      max_header_size: MAX_HEADER_BYTES,
      account_listing_limit: MAX_LISTED,
      container_listing_limit: MAX_LISTED,
      allow_account_management: false,
      account_autocreate: true,
      policies: [{ name: POLICY, aliases: POLICY, default: true }],
    },
    bulk_delete: { max_deletes_per_request: MAX_REMOVED, max_failed_deletes: MAX_REMOVED },
    tempurl: { methods: SIGNED_METHODS, allowed_digests: DIGESTS },
    pithos: { block_size: BLOCK_BYTES, block_hash: BLOCK_HASH, max_hashes: MAX_HASHES },
    account_quotas: {},
    container_quotas: {},
    object_versioning: {},
    readers: { max_checked_names: MAX_CHECKED, ends_shares: true },
    dlo: { max_segments: MANIFEST_LIMITS.totalSegments },
    sharing: {
      max_paths_per_container: SHARING_LIMITS.paths,
      max_path_depth: SHARING_LIMITS.depth,
      max_entries: SHARING_LIMITS.grants,
      max_header_size: SHARING_LIMITS.grantBytes,
      max_groups: SHARING_LIMITS.groups,
      max_groups_size: SHARING_LIMITS.groupBytes,
      checks_names: true,
    },
    slo: {
      max_manifest_segments: MANIFEST_LIMITS.segments,
      max_manifest_size: MANIFEST_LIMITS.bytes,
      max_manifest_depth: MANIFEST_LIMITS.depth,
      min_segment_size: 1,
      allow_async_delete: false,
    },
    trash: { max_retention_seconds: MAX_RETENTION_MS / 1000 },
    usage: {},
    sessions: {},
    tickets: { lifetime_seconds: TICKET_LIMITS.seconds, max_names: TICKET_LIMITS.names },
    search: { max_scanned_names: SEARCH_LIMITS.scannedNames, listing_limit: SEARCH_LIMITS.rows },
    account_reset: {},
    sharing_conditions: {},
    public_links: { folders: true, expiry: true, listing_limit: MAX_LINK_ROWS },
    keys: {
      max_keys: CREDENTIAL_LIMITS.keys,
      max_member_keys: CREDENTIAL_LIMITS.memberKeys,
      max_members: CREDENTIAL_LIMITS.members,
    },
    moves: { max_checked_names: MAX_CHECKED, carries_shares: true, needs_no_quota: true },
    tempauth: { account_acls: false },
  };
}
