/** Operations on admin API tokens, and the audit log of their use. */
import { timestamp } from './fields.ts';
import type { Infer, Operations, Zod } from './operation.ts';
import { MAX_TOKEN_BUCKETS, ROLES } from './roles.ts';

const MIN_LIFETIME_MS = 1000;
const MAX_LIFETIME_MS = 3650 * 86_400_000;
export const MAX_AUDIT_ENTRIES = 1000;

const tokenName = (z: Zod) =>
  z
    .string()
    .regex(
      /^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/,
      'a token name is 1 to 64 of A-Z a-z 0-9 . _ @ - and starts with a letter or digit',
    );

const expiresAt = (z: Zod) => timestamp(z).nullable().describe('ISO 8601; null if it does not expire');

const MAX_BUCKET_BYTES = 256;

const bucketPath = (z: Zod) =>
  z
    .string()
    .regex(/^\/[A-Za-z0-9][A-Za-z0-9._-]{0,63}\/[^/\p{Cc}\p{Cs}]+$/u, 'a bucket has the form /ACCOUNT/BUCKET')
    .refine(
      (path) => new TextEncoder().encode(path.slice(path.lastIndexOf('/') + 1)).length <= MAX_BUCKET_BYTES,
      `the name of a bucket has at most ${MAX_BUCKET_BYTES} bytes`,
    );

/** Only a token that was created with buckets has these fields. */
const bucketRights = (z: Zod) => ({
  buckets: z.array(z.string()).readonly().optional().describe('the buckets from which it may clone'),
  endedBuckets: z
    .array(z.string())
    .readonly()
    .optional()
    .describe('listed buckets that a recovery, or the end of their account, has taken from it'),
  mayPublish: z.boolean().optional().describe('whether it may publish snapshots in `buckets`'),
});

export type TokenView = Infer<typeof tokenView>;
const tokenView = (z: Zod) =>
  z.object({
    name: z.string(),
    role: z.enum(ROLES),
    createdAt: timestamp(z),
    expiresAt: expiresAt(z),
    expired: z.boolean().describe('an expired token keeps its name until it is removed'),
    ...bucketRights(z),
  });

export type AuditEntry = Infer<typeof auditEntry>;
const auditEntry = (z: Zod) =>
  z.object({
    kind: z.enum(['change', 'refusal']).describe('`change` includes backup downloads; a `refusal` had no effect'),
    time: timestamp(z),
    node: z.string(),
    caller: z.string().nullable().describe('a token name, `admin socket` or `token file`; null if not authenticated'),
    role: z.enum(ROLES).nullable(),
    from: z.string().describe('HOST:PORT, or `admin socket`'),
    operation: z.string().describe('the operation id; the method and path for a route that has none'),
    target: z.string().nullable().describe('the name of the volume, node, account or token'),
    status: z.number().nullable().describe('null if the client disconnected first, so that the outcome is unknown'),
    requestId: z.string().describe("also in the node's log, and in the response header X-Request-Id"),
  });

export type AuditView = Infer<typeof auditView>;
const auditView = (z: Zod) =>
  z.object({
    entries: z.array(auditEntry(z)).describe('newest first'),
    suppressed: z.number().describe('requests that the rate limit has left out since the nodes started'),
    missing: z.array(z.string()).describe('the nodes that did not respond'),
  });

export const tokenOperations = {
  createToken: {
    route: 'POST /v1/tokens',
    summary: 'Create a token for the admin API; after the response, it works on every node',
    role: 'admin',
    status: 201,
    body: (z) =>
      z.strictObject({
        name: tokenName(z),
        role: z.enum(ROLES),
        expiresInMs: z
          .int()
          .min(MIN_LIFETIME_MS, 'a token must be valid for at least one second')
          .max(MAX_LIFETIME_MS, 'a token can expire in at most 3650 days')
          .nullable()
          .default(null)
          .describe('default: it does not expire'),
        buckets: z
          .array(bucketPath(z))
          .max(MAX_TOKEN_BUCKETS)
          .optional()
          .describe('for an `operator`: the buckets from which it may clone, as /ACCOUNT/BUCKET'),
        mayPublish: z.boolean().optional().describe('it may also publish snapshots in those buckets'),
      }),
    response: (z) => tokenView(z).extend({ token: z.string().describe('shown only in this response') }),
  },
  listTokens: {
    route: 'GET /v1/tokens',
    summary: 'List the tokens for the admin API, sorted by name, without their secrets',
    role: 'admin',
    response: (z) => z.array(tokenView(z)),
  },
  removeToken: {
    route: 'DELETE /v1/tokens/:name',
    summary: 'Revoke a token; after the response, no node that has a quorum accepts it',
    role: 'admin',
    params: (z) => z.strictObject({ name: tokenName(z) }),
    response: (z) =>
      tokenView(z).extend({
        backedUp: z.boolean().describe('false if the registry backup in the store may still contain the token'),
      }),
  },
  whoAmI: {
    route: 'GET /v1/whoami',
    summary: 'Show the name and the role of the caller; needs no quorum',
    role: 'reader',
    response: (z) =>
      z.object({
        name: z.string(),
        role: z.enum(ROLES),
        via: z.enum(['socket', 'token', 'session']),
        expiresAt: expiresAt(z),
        node: z.string(),
        clusterId: z.string(),
        ...bucketRights(z),
      }),
  },
  listAudit: {
    route: 'GET /v1/audit',
    summary: 'List the recent changes and refusals of all responding nodes',
    role: 'admin',
    query: (z) =>
      z.strictObject({
        limit: z.coerce.number().int().min(1).max(MAX_AUDIT_ENTRIES).default(100).describe('for each of the two kinds'),
      }),
    response: auditView,
  },
} as const satisfies Operations;
