/** Operations on the buckets and objects of an account. Their names are tenant data, so only admins see them. */
import { accountName, className, timestamp } from './fields.ts';
import type { Infer, Operations, Zod } from './operation.ts';

/** A page and one row of lookahead must fit into one response of the object index. */
const MAX_PAGE_ROWS = 400;
const MAX_NAME_LENGTH = 1024;

export const publicFlag = (z: Zod) =>
  z.boolean().nullable().describe('its policy or ACL admits every client or every user; null if unknown');

export type BucketView = Infer<typeof bucketView>;
const bucketView = (z: Zod) =>
  z.object({
    name: z.string(),
    objects: z.number(),
    bytes: z.number().describe('the sum of the object sizes'),
    public: publicFlag(z).exactOptional(),
  });

export type ObjectEntryView = Infer<typeof objectEntryView>;
const objectEntryView = (z: Zod) =>
  z.discriminatedUnion('kind', [
    z.object({ kind: z.literal('prefix'), name: z.string().describe('a common prefix, with its delimiter') }),
    z.object({
      kind: z.literal('object'),
      name: z.string(),
      bytes: z.number().nullable().describe('null for a dynamic large object, whose size depends on its segments'),
      contentType: z.string(),
      modifiedAt: timestamp(z),
      public: z.literal(true).exactOptional().describe('it has a public ACL, or a public link reaches it'),
    }),
  ]);

const nameText = (z: Zod) =>
  z
    .string()
    .max(MAX_NAME_LENGTH)
    .refine((text) => !text.includes('\0'), 'a name cannot contain a zero byte');

const pageQuery = (z: Zod) => ({
  prefix: nameText(z).default('').describe('only names that start with this'),
  after: nameText(z).default('').describe('the `next` of the previous page'),
  limit: z.coerce.number().int().min(1).max(MAX_PAGE_ROWS).default(100),
});

const next = (z: Zod) => z.string().nullable().describe('null on the last page; an earlier page may be short or empty');
const params = (z: Zod) => z.strictObject({ account: accountName(z) });

const bucketClassView = (z: Zod) =>
  z.object({ account: z.string(), bucket: z.string(), class: z.string().describe('the default for new objects') });

export const bucketOperations = {
  listBuckets: {
    route: 'GET /v1/accounts/:account/buckets',
    summary: "List a page of an account's buckets (Swift containers), in the byte order of their names",
    role: 'admin',
    params,
    query: (z) => z.strictObject(pageQuery(z)),
    response: (z) => z.object({ buckets: z.array(bucketView(z)), next: next(z) }),
  },
  listObjects: {
    route: 'GET /v1/accounts/:account/objects',
    summary: "List a page of a bucket's current objects, in the byte order of their names",
    role: 'admin',
    params,
    query: (z) =>
      z.strictObject({
        // Not in the path, where a browser would resolve the names `.` and `..`.
        bucket: nameText(z).min(1),
        delimiter: nameText(z).default('').describe('group the names that contain this after the prefix'),
        ...pageQuery(z),
      }),
    response: (z) => z.object({ entries: z.array(objectEntryView(z)), next: next(z) }),
  },
  getBucketClass: {
    route: 'GET /v1/accounts/:account/bucket-class',
    summary: "Show the storage class of a bucket's new objects; since 0.8.0",
    role: 'admin',
    params,
    query: (z) => z.strictObject({ bucket: nameText(z).min(1) }),
    response: bucketClassView,
  },
  setBucketClass: {
    route: 'POST /v1/accounts/:account/bucket-class',
    summary: "Set the storage class of a bucket's new objects; existing objects keep theirs; since 0.8.0",
    role: 'admin',
    params,
    body: (z) => z.strictObject({ bucket: nameText(z).min(1), class: className(z) }),
    response: bucketClassView,
  },
} as const satisfies Operations;
