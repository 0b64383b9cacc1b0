/** Operations on the accounts and users of the object store. */
import { REVIEW_KINDS } from '../base/index.ts';
import { accountName, flag, revocationFields, timestamp } from './fields.ts';
import type { Infer, Operations, Zod } from './operation.ts';
import { labelFields, personFields } from './sso-fields.ts';

export type UserView = Infer<typeof userView>;
const userView = (z: Zod) =>
  z.object({
    account: z.string(),
    user: z.string(),
    operator: z.boolean().describe('a superuser, who may access every account'),
    member: z.boolean().describe('a restricted user, who has only what ACLs, bucket policies and shares grant'),
    keyChangedAt: timestamp(z),
    suspendedAt: timestamp(z).exactOptional().describe('absent unless the user is suspended'),
    sso: z
      .object({
        ...personFields(z),
        linkedAt: timestamp(z),
        profile: z.object(labelFields(z)).exactOptional().describe('as of the last sign-in'),
      })
      .exactOptional()
      .describe('the person who signs in as this user'),
  });

const suspensionView = (z: Zod) =>
  userView(z).extend({
    accountClosed: z.boolean().describe('all its admins are suspended, so links, shares and members are refused'),
    temporaryUrlsRefused: z.boolean().describe('an admin of the account is suspended'),
  });

export type S3KeysView = Infer<typeof s3KeysView>;
const s3KeysView = (z: Zod) =>
  z.object({
    endpoint: z.string().nullable().describe('the URL of the responding node; null if it has no object gateway'),
    region: z.string().describe('for clients that need one; every region is accepted'),
    accessKey: z.string(),
    secretKey: z.string(),
  });

export type KeyView = Infer<typeof keyView>;
const keyView = (z: Zod) =>
  userView(z).extend({
    key: z.string().describe('shown only in this response'),
    authUrl: z.string().nullable().describe('the auth URL of the responding node; null if it has no object gateway'),
    filesUrl: z.string().exactOptional().describe('the files page of the responding node, if it serves one'),
    s3: s3KeysView(z),
  });

const keyDescription = (z: Zod) =>
  z.object({
    name: z.string().describe('`default` is the key that was issued with the user'),
    createdAt: timestamp(z),
    readOnly: z.boolean(),
    bucket: z.string().nullable().describe('the only bucket that the key can use'),
    expiresAt: timestamp(z).nullable(),
    expired: z.boolean(),
  });

const indexCount = (z: Zod) => z.number().nullable().describe('null while the object index is unavailable');

const quotaLimit = (z: Zod) => z.int().min(0).nullable();

export type QuotaView = Infer<typeof quotaView>;
const quotaView = (z: Zod) =>
  z.object({
    account: z.string(),
    usedBytes: z.number().describe('the sizes of objects, old versions, parts and posted blocks, before deduplication'),
    usedObjects: z.number().describe('objects, old versions and delete markers'),
    quotaBytes: quotaLimit(z).describe('null for no limit'),
    quotaObjects: quotaLimit(z).describe('null for no limit'),
  });

export type AccountView = Infer<typeof accountView>;
const accountView = (z: Zod) =>
  z.object({
    account: z.string(),
    users: z.number(),
    volumes: z.number().describe("volumes and snapshots with the account's label"),
    containers: indexCount(z),
    objects: indexCount(z),
    bytes: indexCount(z).describe('the sum of the object sizes; null while the object index is unavailable'),
    unpackedBytes: indexCount(z).describe('images that were unpacked for clones'),
    versions: indexCount(z).describe('old versions and delete markers'),
    versionBytes: indexCount(z),
    partBytes: indexCount(z).describe('the parts of unfinished multipart uploads, or their metadata if larger'),
    usedBytes: indexCount(z).describe('what counts towards `quotaBytes`'),
    usedObjects: indexCount(z).describe('what counts towards `quotaObjects`'),
    quotaBytes: indexCount(z).describe('also null for no limit'),
    quotaObjects: indexCount(z).describe('also null for no limit'),
  });

export type PurgeView = Infer<typeof purgeView>;
const purgeView = (z: Zod) =>
  z.object({
    account: z.string(),
    users: z.number(),
    volumes: z.number().describe("volumes and snapshots that lost the account's label"),
    containers: z.number(),
    objects: z.number(),
    bytes: z.number(),
    remainingBytes: z.number(),
    done: z.boolean(),
  });

/** The registry validates user names. */
const userParams = (z: Zod) => z.strictObject({ account: z.string(), user: z.string() });
const userKey = (z: Zod) => z.string().min(1).max(1024).nullable().default(null).describe('default: a generated key');

export const accountOperations = {
  listUsers: {
    route: 'GET /v1/users',
    summary: 'List the users of the object store',
    role: 'reader',
    response: (z) => z.array(userView(z)),
  },
  getUser: {
    route: 'GET /v1/users/:account/:user',
    summary: 'Show a user with its keys, without their secrets',
    role: 'reader',
    params: userParams,
    response: (z) => userView(z).extend({ keys: z.array(keyDescription(z)) }),
  },
  addUser: {
    route: 'POST /v1/users',
    summary: 'Add a user; the first user of an account creates the account',
    role: 'admin',
    status: 201,
    body: (z) =>
      z.strictObject({
        account: accountName(z),
        user: z.string(),
        operator: flag(z, 'create a superuser, with access to every account'),
        member: flag(z, 'create a restricted user, limited to what ACLs, bucket policies and shares grant'),
        key: userKey(z),
        reuse: flag(z, 'take over the objects, metadata and volumes of an account that has no user'),
        newAccount: z.boolean().optional().describe('fail with `exists` if the account has a user; since 0.8.0'),
      }),
    response: (z) =>
      keyView(z).extend({
        accountExisted: z.literal(true).exactOptional().describe('only if the account had another user'),
        warnings: z.array(z.string()).exactOptional().describe('only if the URLs do not respond'),
      }),
  },
  changeKey: {
    route: 'POST /v1/users/:account/:user/key',
    summary: 'Replace all keys of a user by one, which invalidates their tokens and S3 secret keys',
    role: 'admin',
    params: userParams,
    body: (z) => z.strictObject({ key: userKey(z) }),
    response: (z) => keyView(z).extend(revocationFields(z)),
  },
  issueS3Keys: {
    route: 'POST /v1/users/:account/:user/s3',
    summary: "Return a user's S3 keys, which stay the same until the user's key or the S3 secret is replaced",
    role: 'admin',
    params: userParams,
    response: (z) => userView(z).extend({ s3: s3KeysView(z) }),
  },
  removeUser: {
    route: 'DELETE /v1/users/:account/:user',
    summary: "Remove a user; the account's data is kept",
    role: 'admin',
    params: userParams,
    response: (z) => userView(z).extend(revocationFields(z)),
  },
  suspendUser: {
    route: 'POST /v1/users/:account/:user/suspend',
    summary: "Suspend a user; after the response, no node accepts the user's keys or sessions",
    role: 'admin',
    params: userParams,
    response: (z) => suspensionView(z).extend(revocationFields(z)),
  },
  resumeUser: {
    route: 'POST /v1/users/:account/:user/resume',
    summary: 'End the suspension of a user',
    role: 'admin',
    params: userParams,
    response: suspensionView,
  },
  linkUser: {
    route: 'POST /v1/users/:account/:user/sso',
    summary: 'Link a user to a person at an OpenID Connect provider',
    role: 'admin',
    params: userParams,
    body: (z) => {
      const { issuer, subject, displayName } = personFields(z);
      return z.strictObject({
        issuer: issuer.optional().describe("default: the node's `files.oidc.issuer`"),
        subject,
        displayName: displayName.default(null),
      });
    },
    response: userView,
  },
  unlinkUser: {
    route: 'DELETE /v1/users/:account/:user/sso',
    summary: "End a user's single sign-on and its sessions",
    role: 'admin',
    params: userParams,
    response: (z) => userView(z).extend(revocationFields(z)),
  },
  rotateSecret: {
    route: 'POST /v1/cluster/rotate-secret',
    summary: 'Replace the token signing secret; after the response, no node accepts an earlier token',
    role: 'admin',
    response: (z) =>
      z.object({
        rotated: z.boolean().describe('false if the cluster never had a user, and thus has no secret'),
        ...revocationFields(z),
      }),
  },
  rotateS3Secret: {
    route: 'POST /v1/cluster/rotate-s3-secret',
    summary: 'Replace the S3 secret; after the response, no node accepts an earlier secret key or presigned URL',
    role: 'admin',
    response: (z) =>
      z.object({ rotated: z.boolean().describe('false if no S3 keys had been issued'), ...revocationFields(z) }),
  },
  listAccounts: {
    route: 'GET /v1/accounts',
    summary: 'List every account that has a user, a volume or a bucket, with its space usage',
    role: 'reader',
    response: (z) => z.array(accountView(z)),
  },
  getQuota: {
    route: 'GET /v1/accounts/:account/quota',
    summary: "Show an account's quota and what counts towards it",
    role: 'reader',
    params: (z) => z.strictObject({ account: accountName(z) }),
    response: quotaView,
  },
  setQuota: {
    route: 'POST /v1/accounts/:account/quota',
    summary: "Change an account's quota; null removes a limit, and an absent field keeps it",
    role: 'admin',
    params: (z) => z.strictObject({ account: accountName(z) }),
    body: (z) => z.strictObject({ bytes: quotaLimit(z).optional(), objects: quotaLimit(z).optional() }),
    response: quotaView,
  },
  resetAccount: {
    route: 'POST /v1/accounts/:account/reset',
    summary: 'End all keys, temporary URLs and public links of an account, and issue one new key',
    role: 'admin',
    params: (z) => z.strictObject({ account: accountName(z) }),
    body: (z) =>
      z
        .strictObject({
          user: z.string().optional().describe("who gets the key; default: the only account admin, or 'admin'"),
        })
        .prefault({}),
    response: (z) =>
      keyView(z).extend({
        ended: z.object({ temporaryUrlKeys: z.number(), links: z.number() }),
        review: z
          .array(z.object({ kind: z.enum(REVIEW_KINDS), name: z.string(), detail: z.string() }))
          .describe('the users and settings that remain'),
        unlisted: z.array(z.string()).describe('what `review` lacks because of its limits'),
        unfinished: z.array(z.string()).describe('the steps that have failed; repeat the request unless it is empty'),
        ...revocationFields(z),
      }),
  },
  purgeAccount: {
    route: 'POST /v1/accounts/:account/purge',
    summary: "Delete a batch of an account's users, objects and metadata, and unlabel its volumes; repeat until `done`",
    role: 'admin',
    params: (z) => z.strictObject({ account: accountName(z) }),
    body: (z) =>
      z
        .strictObject({ resume: flag(z, 'set it after the first batch: fails if the account has a user again') })
        .prefault({}),
    response: (z) => purgeView(z).extend(revocationFields(z)),
  },
} as const satisfies Operations;
