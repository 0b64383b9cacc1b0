/** The listing of the objects in a site backup. Their names are tenant data, so only admins see them. */

import { queryFlag, timestamp } from '../fields.ts';
import type { Infer, Operations, Zod } from '../operation.ts';
import { asOfFields, targetFields } from './backups.ts';
import { objectProblems } from './objects.ts';
import { siteRestoreRequest } from './site.ts';
import { backupId } from './views.ts';

export const MAX_LISTED_ENTRIES = 10_000;

export type ObjectListingRequest = Infer<typeof objectListingRequest>;
const objectListingRequest = (z: Zod) =>
  z.object({
    path: z.string().max(2048).default('/').describe('/ for accounts, /ACCOUNT for buckets, or /ACCOUNT/BUCKET/PREFIX'),
    recursive: queryFlag(z, 'list the objects of all buckets, in place of accounts or buckets'),
    folders: queryFlag(z, 'group the names that have a slash after the prefix'),
    versions: queryFlag(z, 'include old versions and delete markers; a page has all those of its last name'),
    acceptLoss: queryFlag(z, 'list an older run if the newest may be unreadable'),
    after: z.base64url().max(2048).optional().describe('the `next` of the previous page; also pass its `run`'),
    limit: z.coerce.number().int().min(1).max(MAX_LISTED_ENTRIES).default(1000),
    ...siteRestoreRequest(z).pick({ at: true, run: true, cluster: true }).shape,
  });

export type BackedUpEntry = Infer<typeof backedUpEntry>;
function backedUpEntry(z: Zod) {
  const names = {
    path: z.string().describe('/ACCOUNT[/BUCKET[/NAME]], as a restore takes it'),
    name: z.string().describe('that of a folder or an object is relative to its bucket'),
  };
  return z.discriminatedUnion('kind', [
    z.object({ kind: z.enum(['account', 'bucket', 'folder']), ...names }),
    z.object({
      kind: z.literal('object'),
      ...names,
      size: z.number().nullable().describe('null for a dynamic large object, whose size depends on its segments'),
      modifiedAt: timestamp(z),
      versionId: z.string().describe('the text `null` for a version that was written without versioning'),
      isLatest: z.boolean(),
      isDeleteMarker: z.boolean(),
    }),
  ]);
}

export type ObjectListing = Infer<typeof objectListing>;
const objectListing = (z: Zod) =>
  z.object({
    run: z.object({ id: backupId(z), clusterId: z.string(), startedAt: timestamp(z) }),
    entries: z.array(backedUpEntry(z)).describe('in the byte order of their names, the newest version first'),
    next: z.string().nullable().describe('null on the last page'),
    damaged: objectProblems(z).describe('what the backup lacks in the range of this page'),
    warnings: z.array(z.string()),
  });

export const backedUpObjectOperations = {
  listBackedUpObjects: {
    route: 'GET /v1/backups/objects',
    summary: 'List a page of the accounts, buckets or objects in a site backup',
    role: 'admin',
    query: (z) =>
      z.strictObject({ ...targetFields(z).shape, ...asOfFields(z).shape, ...objectListingRequest(z).shape }),
    response: objectListing,
  },
} as const satisfies Operations;
