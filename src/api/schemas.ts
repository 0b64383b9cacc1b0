/** The forms of requests and answers. Validation and the OpenAPI document both come from these. */
import { z } from 'zod';
import {
  blockSizeProblem,
  labelKeyProblem,
  labelValueProblem,
  MAX_BLOCK_BYTES,
  MAX_VOLUME_NAME_BYTES,
  MIN_BLOCK_BYTES,
  type Problem,
  SECTOR_BYTES,
  sizeProblem,
  volumeNameProblem,
} from '../base/index.ts';

/** Volumes in one answer, where pages are asked for. */
const MAX_PAGE = 1000;
/** An invitation lives for a second to a week. */
const MIN_EXPIRY_MS = 1000;
const MAX_EXPIRY_MS = 7 * 24 * 3_600_000;

/** Adds one of the rules for names, sizes and labels to a schema. */
function ruled<S extends z.ZodType>(schema: S, problemOf: (value: z.output<S>) => Problem | null): S {
  return schema.check(({ value, issues }) => addProblem(issues, problemOf(value as z.output<S>), value));
}

function addProblem(issues: z.core.$ZodRawIssue[], problem: Problem | null, input: unknown, path: string[] = []): void {
  if (problem !== null)
    issues.push({ code: 'custom', message: `${problem.text} (${problem.hint})`, input, path, continue: false });
}

const nameSchema = ruled(z.string(), volumeNameProblem).meta({
  description: `1 to ${MAX_VOLUME_NAME_BYTES} bytes of UTF-8 without '/' and control characters`,
});
const sizeSchema = ruled(z.number(), sizeProblem).meta({ description: `bytes, a multiple of ${SECTOR_BYTES}` });
const blockSizeSchema = ruled(z.number(), blockSizeProblem).meta({
  description: `bytes, a power of two from ${MIN_BLOCK_BYTES} to ${MAX_BLOCK_BYTES}; 4 MiB when absent`,
});
const labelKeySchema = z
  .string()
  .meta({ description: '1 to 63 of A-Z a-z 0-9 . _ - /, of which the first is a letter or digit' });
const labelValueSchema = ruled(z.string(), labelValueProblem).meta({
  description: 'up to 255 bytes of UTF-8 without control characters',
});

/** Null removes a label, whatever its key: what no label may be called no volume has. */
function labelsOf<V extends z.ZodType<string | null>>(valueSchema: V) {
  return z.record(labelKeySchema, valueSchema).check(({ value: labels, issues }) => {
    for (const [key, value] of Object.entries(labels)) {
      if (value !== null) addProblem(issues, labelKeyProblem(key), labels, [key]);
    }
  });
}

export const nameParams = z.strictObject({ name: nameSchema });
export const noQuery = z.strictObject({});
export const noBody = z.undefined();

export const listQuery = z.strictObject({
  label: z
    .string()
    .regex(/^[^=]+=/, 'must have the form KEY=VALUE')
    .optional(),
  origin: nameSchema
    .optional()
    .meta({ description: 'only what was made of this volume or snapshot, by name or id:42' }),
  limit: z.coerce
    .number()
    .int()
    .min(1)
    .max(MAX_PAGE)
    .optional()
    .meta({ description: 'a page of at most so many; the next begins after its last name' }),
  after: nameSchema.optional().meta({ description: 'only names after this one; it need not exist' }),
});
const condition = (description: string) => z.enum(['true', 'false']).default('false').meta({ description });
/** For requests that are sent again because nobody knows what became of the first. */
export const makeQuery = z.strictObject({
  ifMissing: condition('where the name is taken by what is asked for, answer with that'),
});
export const removeQuery = z.strictObject({ ifExists: condition('answer null where there is none') });
export const collectQuery = z.strictObject({
  now: condition('free the room of deleted files too, and cut off those who still read them'),
});
export const closeQuery = z.strictObject({
  ifOpen: condition('succeed also where the node has not opened it'),
  node: z
    .string()
    .min(1)
    .optional()
    .meta({
      description:
        'close it for this node: nothing that is attached there can change it any more when this is answered; ' +
        'the node that answers, when absent',
    }),
});
export const uriQuery = z.strictObject({
  node: z.string().min(1).optional().meta({ description: 'the node that answers, when absent' }),
});

const accountSchema = z
  .string()
  .regex(
    /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/,
    'an account name is 1 to 64 of A-Z a-z 0-9 . _ - and starts with a letter or digit',
  );

export const createBody = z.strictObject({
  name: nameSchema,
  size: sizeSchema,
  blockSize: blockSizeSchema.optional(),
  labels: labelsOf(labelValueSchema).optional(),
  account: accountSchema
    .optional()
    .meta({ description: "the account that may read the volume's snapshots as objects" }),
});
export const cloneBody = z.strictObject({
  name: nameSchema,
  size: sizeSchema.optional(),
  account: accountSchema.optional().meta({
    description: 'by default the account of the source, unless that is an object which other accounts may read',
  }),
});
export const cloneFileBody = cloneBody.extend({
  file: z.string().meta({ description: 'a stored file, as /ACCOUNT/CONTAINER/NAME' }),
  format: z.enum(['auto', 'raw']).default('auto').meta({
    description: '`auto`: the disk that the content shows, a qcow2 for example; `raw`: the bytes as they are',
  }),
});
export const nameBody = z.strictObject({ name: nameSchema });
export const resizeBody = z.strictObject({
  size: sizeSchema,
  shrink: z.boolean().default(false),
  force: z.boolean().default(false).meta({ description: 'shrink it though clients are attached' }),
});
export const revertBody = z.strictObject({ snapshot: nameSchema });
export const acceptBody = z
  .strictObject({
    acceptLoss: z
      .boolean()
      .default(false)
      .meta({ description: 'also serve a volume whose log is missing or has lost its end' }),
  })
  .default({ acceptLoss: false });
export const labelsBody = labelsOf(labelValueSchema.nullable()).meta({
  description: 'labels to set; null removes one; others stay as they are',
});
export const openBody = z
  .strictObject({
    shared: z.boolean().default(false),
    sticky: z.boolean().default(false).meta({ description: 'until it is closed, also when the node restarts or dies' }),
    force: z
      .boolean()
      .default(false)
      .meta({ description: 'break what other nodes hold; answered when they can change nothing any more' }),
    node: z
      .string()
      .min(1)
      .optional()
      .meta({ description: 'open it for this node; the node that answers, when absent' }),
  })
  .default({ shared: false, sticky: false, force: false });
export const unlockBody = z.strictObject({ force: z.boolean().default(false) }).default({ force: false });
export const migrateBody = z.strictObject({ to: z.string().min(1) });
export const importBody = z.strictObject({ name: nameSchema, size: sizeSchema, blockSize: blockSizeSchema.optional() });
export const exportBody = z.strictObject({ volume: nameSchema, name: nameSchema });
export const drainBody = z.strictObject({ node: z.string().min(1).nullable().default(null) }).default({ node: null });

export const volumeView = z.object({
  name: z.string(),
  id: z.string(),
  kind: z.enum(['volume', 'snapshot', 'image']),
  size: z.number(),
  blockSize: z.number(),
  origin: z.string().nullable(),
  originId: z.string().nullable().meta({ description: 'the id of what it was made of, also when that was removed' }),
  owner: z.object({ node: z.string(), epoch: z.string() }).nullable(),
  clients: z.number(),
  allocatedBytes: z
    .number()
    .nullable()
    .meta({
      description:
        'whole blocks that the map refers to, so it can exceed a size that is not a multiple of the block size; ' +
        'null where the store was too slow to tell',
    }),
  createdAt: z.string().meta({ description: 'ISO 8601' }),
  labels: z.record(z.string(), z.string()),
});
export const cloneView = volumeView.extend({
  account: z.string().nullable(),
  accountInherited: z
    .boolean()
    .meta({ description: 'the request named no account, and the clone has that of its source' }),
  warnings: z.array(z.string()),
});
const clientList = z.array(
  z.object({
    node: z.string(),
    address: z.string().meta({ description: 'HOST:PORT; on a Unix socket the node and a number' }),
  }),
);
const holdView = z.object({
  mode: z.enum(['shared', 'exclusive', 'locked']).nullable(),
  holder: z.string().nullable(),
  nodes: z.array(z.string()),
  sticky: z.array(z.string()).meta({ description: 'those of `nodes` whose open outlives a restart' }),
  openings: z
    .record(z.string(), z.number())
    .meta({ description: 'by node: another number each time that it opens the volume anew' }),
  fenced: z.array(z.string()),
});
export const volumeInfoView = volumeView.extend({
  attached: clientList,
  hold: holdView.meta({ description: 'who has it open' }),
  lostWritesAt: z
    .string()
    .nullable()
    .meta({ description: 'when the disk of the store was found not to have taken all that was written; ISO 8601' }),
});
export const disconnectBody = z
  .strictObject({
    client: z
      .string()
      .min(1)
      .max(255)
      .nullable()
      .default(null)
      .meta({ description: 'an address as `attached` has it, or a host; all when null' }),
  })
  .default({ client: null });
export const disconnectView = z.object({
  name: z.string(),
  disconnected: z.number().meta({ description: 'how many connections have ended' }),
  clients: clientList,
});
export const volumeList = z.array(volumeView);
export const importView = volumeView.extend({ uri: z.string() });
export const uriView = z.object({
  uri: z.string(),
  reconnectSeconds: z.number().meta({ description: 'how long a client should wait for a node that has gone' }),
  id: z.string(),
  labels: z.record(z.string(), z.string()),
});
export const lockView = holdView.extend({ name: z.string() });
export const migrationView = z.object({
  name: z.string(),
  from: z.string(),
  to: z.string(),
  epoch: z.string(),
  pauseMs: z.number(),
});
export const checkView = z.object({
  name: z.string(),
  ok: z.boolean(),
  blocks: z.number(),
  pages: z.number(),
  problems: z.array(z.string()),
});
export const drainView = z.object({ node: z.string(), moved: z.number() });
export const identityView = z.object({ name: z.string(), clusterId: z.string() });
export const clusterView = z.object({
  leader: z.string().nullable(),
  term: z.number(),
  quorum: z.boolean(),
  nodes: z.array(
    z.object({
      name: z.string(),
      peerId: z.string(),
      role: z.enum(['voter', 'learner']),
      up: z.boolean(),
      lease: z.boolean(),
      volumes: z.number(),
      version: z.string(),
      pids: z.object({ control: z.number().nullable(), data: z.array(z.number()) }),
      clients: z
        .object({ attached: z.number(), limit: z.number() })
        .optional()
        .meta({ description: 'of NBD, and how many the node takes; not there where it does not tell' }),
    }),
  ),
  level: z.number().meta({ description: 'the feature level that the cluster is at' }),
  latestLevel: z.number().meta({ description: 'the newest that the node which answers knows' }),
  volumes: z.number(),
  store: z.object({
    kind: z.string(),
    location: z.string(),
    usedBytes: z.number(),
    availableBytes: z.number().nullable(),
    silent: z.boolean().optional().meta({ description: 'there while the store does not answer the node that does' }),
    copyBehindMs: z
      .number()
      .optional()
      .meta({ description: 'how long the copy of the registry in the store has lacked something' }),
  }),
});
export const diagnosticsView = z.object({
  configFile: z.string().meta({ description: 'of the responding node' }),
  gc: z.object({
    suspended: z.boolean(),
    pending: z.boolean().meta({ description: 'something was removed since the last cycle began' }),
  }),
  nodes: z
    .array(
      z.object({
        name: z.string(),
        clockOffsetMs: z
          .number()
          .meta({ description: 'its wall clock minus that of the responding node, accurate to half of `roundTripMs`' }),
        roundTripMs: z.number(),
        logSyncsMs: z
          .array(z.number())
          .meta({ description: 'latencies of the latest syncs of the Raft log: at most 20, of the last 15 minutes' }),
        openFileLimits: z.array(z.object({ process: z.enum(['control', 'data', 'front']), limit: z.number() })),
        gcIntervalMs: z.number(),
      }),
    )
    .meta({ description: 'the nodes that responded; below feature level 4, only this one' }),
});
const kind = z.enum(['volume', 'snapshot', 'table']);
export const adoptBody = z
  .strictObject({
    dryRun: z.boolean().default(false),
    acceptLoss: z
      .boolean()
      .default(false)
      .meta({ description: 'also without a copy of the lost registry, or with unreadable logs' }),
  })
  .prefault({});
export const adoptionView = z.object({
  copy: z.object({ savedAt: z.string(), index: z.number() }).nullable(),
  problems: z.array(z.string()),
  adopted: z.array(
    z.object({
      id: z.string(),
      name: z.string(),
      kind,
      size: z.number(),
      was: z.string(),
      from: z.enum(['copy', 'log']),
    }),
  ),
  changed: z.array(z.object({ id: z.string(), name: z.string(), kind, was: z.string(), size: z.number() })),
  gone: z.array(z.object({ id: z.string(), name: z.string(), kind, reason: z.string() })),
  doubtful: z.array(z.object({ id: z.string(), name: z.string(), kind, reason: z.string() })).optional(),
  users: z
    .array(z.object({ account: z.string(), name: z.string(), change: z.enum(['added', 'key', 'removed']) }))
    .optional(),
  secretRotated: z.boolean().optional(),
  collects: z.boolean(),
});
export const rotationView = z.object({
  rotated: z.boolean().meta({ description: 'false for a cluster that never had a user, which has no secret' }),
});
export const backupView = z.object({
  clusterId: z.string(),
  incarnation: z
    .number()
    .meta({ description: 'how often the cluster has gone on from a registry that lacked something' }),
  index: z.number().meta({ description: 'the last entry of the log that is in it' }),
  term: z.number(),
  savedAt: z.string().meta({ description: 'ISO 8601' }),
  level: z.number(),
  volumes: z.number(),
  snapshots: z.number(),
  content: z.string().meta({ description: 'the file that `cluster restore` takes, in base64' }),
});
export const inviteBody = z
  .strictObject({
    expiresMs: z
      .int()
      .min(MIN_EXPIRY_MS)
      .max(MAX_EXPIRY_MS)
      .nullable()
      .default(null)
      .meta({ description: 'an hour when null' }),
  })
  .default({ expiresMs: null });
export const nodeParams = z.strictObject({ node: z.string().min(1) });
export const removeNodeQuery = z.strictObject({
  force: z
    .enum(['true', 'false'])
    .default('false')
    .meta({ description: 'also when the node does not answer and owns volumes, which are then recovered' }),
});
export const transferBody = z.strictObject({ to: z.string().min(1) });
export const openInvitation = z.object({ id: z.string(), expiresAt: z.string().meta({ description: 'ISO 8601' }) });
export const invitationView = openInvitation.extend({ token: z.string() });
export const invitationParams = z.strictObject({ id: z.string().min(1) });
/** What a user may be called is a rule of the registry. */
const userKey = z.string().min(1).max(1024).nullable().default(null).meta({ description: 'One is made when absent' });
export const userBody = z.strictObject({
  account: accountSchema,
  user: z.string(),
  operator: z.boolean().default(false),
  member: z.boolean().default(false),
  key: userKey,
  reuse: z
    .boolean()
    .default(false)
    .meta({ description: 'take over the objects, metadata and volumes of an account that has no user' }),
});
export const userParams = z.strictObject({ account: z.string(), user: z.string() });
export const keyBody = z.strictObject({ key: userKey });
export const userView = z.object({
  account: z.string(),
  user: z.string(),
  operator: z.boolean(),
  member: z.boolean(),
  keyChangedAt: z.string(),
});
export const keyView = userView.extend({ key: z.string(), authUrl: z.string().nullable() });
const indexCount = z.number().nullable().meta({ description: 'null while the object index is unavailable' });
export const accountView = z.object({
  account: z.string(),
  users: z.number(),
  volumes: z.number().meta({ description: "volumes and snapshots with the account's label" }),
  containers: indexCount,
  objects: indexCount,
  bytes: indexCount,
  unpackedBytes: z
    .number()
    .nullable()
    .meta({ description: 'images that were unpacked for clones; also null below feature level 4' }),
});
export const accountParams = z.strictObject({ account: accountSchema });
export const purgeBody = z
  .strictObject({
    resume: z
      .boolean()
      .default(false)
      .meta({ description: 'set it after the first step: fails if the account has a user again' }),
  })
  .prefault({});
export const purgeView = z.object({
  account: z.string(),
  users: z.number(),
  volumes: z.number().meta({ description: "volumes and snapshots that lost the account's label" }),
  containers: z.number(),
  objects: z.number(),
  bytes: z.number(),
  remainingBytes: z.number(),
  done: z.boolean(),
});
export const repairBody = z
  .strictObject({ acceptLoss: z.boolean().default(false).meta({ description: 'without it nothing is changed' }) })
  .prefault({});
export const indexCheckView = z.object({
  ok: z.boolean().meta({ description: 'no damage was found' }),
  repaired: z.boolean(),
  pages: z.number().meta({ description: 'intact pages' }),
  objects: z.number().meta({ description: 'surviving objects' }),
  problems: z.array(z.string()).meta({ description: 'the first 100' }),
  problemCount: z.number(),
  lost: z.array(z.object({ kind: z.string(), from: z.string().nullable(), to: z.string().nullable() })).meta({
    description:
      'key ranges as ACCOUNT/CONTAINER/NAME; `to` is exclusive unless it equals `from`; ' +
      'null is the start or end of the kind',
  }),
  lostRecords: z.number().meta({ description: 'in those ranges, including records that the journal replaces' }),
  journalLost: z.boolean().meta({ description: 'changes since the last checkpoint may be lost, for any key' }),
  ownerOnly: z
    .array(z.string())
    .meta({ description: 'the first 500 accounts and containers whose metadata and access rules are lost' }),
  ownerOnlyCount: z.number(),
  doubt: z
    .string()
    .nullable()
    .meta({ description: 'why a recovery marked the index as doubtful; a repair removes the mark' }),
});
export const indexProgressView = z.object({ done: z.number(), total: z.number() }).nullable();
export const membersView = z.object({ node: z.string(), voters: z.array(z.string()), learners: z.array(z.string()) });
export const upgradeView = z.object({ level: z.number() });
export const transferView = z.object({ from: z.string().nullable(), to: z.string(), term: z.number() });
export const diffQuery = z.strictObject({
  to: nameSchema,
  cursor: z.string().max(4096).optional().meta({ description: '`next` of the answer before; absent for the first' }),
});
export const diffView = z.object({
  extents: z.array(z.object({ offset: z.number(), length: z.number(), zero: z.boolean() })),
  next: z.string().nullable(),
});
const freed = { freedBytes: z.number(), freedObjects: z.number() };
const cycle = { cycle: z.number(), node: z.string(), startedAt: z.string().meta({ description: 'ISO 8601' }) };
export const collectView = z.object({
  cycle: z.number().meta({
    description: 'the collection that is under way or follows; done when `last.cycle` of the status is as high',
  }),
});
export const collectionView = z.object({
  running: z
    .object({
      ...cycle,
      phase: z.enum(['marking', 'waiting', 'sweeping', 'unknown']),
      pass: z.number(),
      volumesRead: z.number(),
      volumes: z.number(),
      pagesRead: z.number(),
      listed: z.number(),
      ...freed,
    })
    .nullable(),
  last: z
    .object({
      ...cycle,
      finishedAt: z.string(),
      ...freed,
      error: z.object({ code: z.string(), message: z.string(), hint: z.string().nullable() }).nullable(),
    })
    .nullable(),
  cycles: z.number(),
  ...freed,
});
export const errorView = z.object({
  error: z.object({ code: z.string(), message: z.string(), hint: z.string().nullable() }),
});
