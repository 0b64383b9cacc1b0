/**
 * What the registry holds, as it is stored and as commands answer it: each record is said once, as the schema that
 * checks its bytes, and its type follows. Keys are written in the order that they have here.
 *
 * A field that comes later is optional and stands last. Only commands of its level set it, so that below that level the
 * bytes stay what older programs read and write; without it, all is as it was before there was such a field.
 */
import { z } from 'zod';
import { type Epoch, ERROR_CODES, type Generation, type LivenessEpoch, type VolumeId } from '../base/index.ts';

/** A value that nobody changes any more, all inside it included. */
export type Frozen<Value> = Value extends string | number | boolean | null | undefined
  ? Value
  : Value extends readonly (infer Item)[]
    ? readonly Frozen<Item>[]
    : { readonly [Key in keyof Value]: Frozen<Value[Key]> };

export const counter = z.int().min(0);
export const volumeId = counter as unknown as z.ZodType<VolumeId>;
export const epoch = counter as unknown as z.ZodType<Epoch>;
export const generation = counter as unknown as z.ZodType<Generation>;
export const livenessEpoch = counter as unknown as z.ZodType<LivenessEpoch>;
/** By name. */
export const node = z.string();
export const labels = z.record(z.string(), z.string());
/** ISO 8601. */
export const time = z.string();

/** An error code of a newer program reads as `internal`, as everywhere. */
export const errorBody = z.strictObject({
  code: z.enum(ERROR_CODES).catch('internal'),
  message: z.string(),
  hint: z.string().nullable(),
});

export const pageRef = z.strictObject({
  generation,
  sequence: counter,
  checksum: z.int().min(0).max(0xffff_ffff),
  blocks: counter,
});

/**
 * `shared`: those nodes use the volume, and others may as well. `exclusive`: only that node's clients change it.
 * `locked`: the same, and no other node becomes its owner. A hold counts until it is given up. One whose node has a
 * newer liveness epoch, so that it has died or expired since, is still there, but an `open` of another node takes its
 * place; that of a lock, or of a `sticky` hold, is taken by force only.
 */
const hold = z.strictObject({
  mode: z.enum(['shared', 'exclusive', 'locked']),
  /**
   * At least one, in order of names; exactly one unless shared. `opening`: another number each time that a node opens
   * the volume anew.
   */
  holders: z
    .array(z.strictObject({ node, livenessEpoch, sticky: z.literal(true).optional(), opening: counter.optional() }))
    .min(1),
});

export type Hold = Frozen<z.output<typeof hold>>;

/** A position in a log: `length` bytes into a journal segment. */
export const logEnd = z.strictObject({ segment: counter, length: counter });

export type LogEnd = Frozen<z.output<typeof logEnd>>;

export const volumeRecord = z.strictObject({
  id: volumeId,
  name: z.string(),
  /** A table has the names of files. People never see it. */
  kind: z.enum(['volume', 'snapshot', 'table']),
  sizeBytes: counter,
  blockSizeBytes: counter,
  /**
   * The snapshot that a clone was made of, or the volume that a snapshot was made of. It may have been removed since.
   */
  originId: volumeId.nullable(),
  /** Null also while the epoch's owner is gone: `epoch` keeps the last one given out. */
  owner: z.strictObject({ node, epoch }).nullable(),
  epoch,
  /**
   * The last owner left by a release: all is synced and nothing is under way in the store. True before the first owner.
   */
  clean: z.boolean(),
  /** The owner has to give the volume up: a lock of its node was broken. It does so by itself, or its lease ends. */
  revoked: z.boolean(),
  /** Which nodes have the volume open. Null: nobody has asked for anything. */
  hold: hold.nullable(),
  /** Nodes whose lock was broken: their clients change nothing until the volume is opened there again. */
  fenced: z.array(node),
  /** A snapshot's map, or where a clone's map starts until its header is written. Null for an empty map. */
  root: pageRef.nullable(),
  /** By which the volume's map may still come to name something; see `generations.ts`. Ascending. */
  openGenerations: z.array(generation),
  /**
   * The last one for a snapshot, and by which owner: until it is resolved, that snapshot may refer to what the log does
   * not show any more.
   */
  reservation: z.strictObject({ generation, epoch }).nullable(),
  /**
   * Set by a shrink until the owner has dropped the blocks beyond: from this byte on everything has to read as zeros.
   */
  zeroFromBytes: counter.nullable(),
  /** The node that runs the import this volume is made by; it is removed when that node goes away before the end. */
  importer: node.nullable(),
  labels,
  createdAt: time,
  /**
   * The disk of the store did not take all that was written under that epoch, or before. `told`: a client's flush has
   * failed for it.
   */
  lostWrites: z.strictObject({ epoch, noticedAt: time, told: z.boolean() }).optional(),
  /** How often clients were sent away, and whom the last time was for: an address, or null for all. */
  disconnected: z.strictObject({ count: counter, client: z.string().nullable() }).optional(),
  /**
   * It became what that snapshot was, by the command that gave out `epoch`. Since then its log is that of `logId`,
   * which is no volume's id.
   */
  reverted: z.strictObject({ snapshotId: volumeId, epoch, logId: volumeId }).optional(),
  /** Of a table: generations by which files are being stored that it may come to name. Ascending. */
  uploads: z.array(generation).optional(),
  /** The last number that a holder got as its `opening`. */
  openings: counter.optional(),
  /** Its log is durable at least up to here; see `logs.ts`. Null: an operator has accepted the log as it is. */
  logEnd: logEnd.nullable().optional(),
});

export type VolumeRecord = Frozen<z.output<typeof volumeRecord>>;

/** A volume as the registry stores it. */
export const storedVolume = z.strictObject({
  record: volumeRecord,
  /**
   * What the current owner's `acquire` was answered, for when it asks again. Null where there is no owner, and where it
   * got the volume by a handover.
   */
  acquired: z.strictObject({ generation, clean: z.boolean() }).nullable(),
});

export type StoredVolume = Frozen<z.output<typeof storedVolume>>;

/** Multiaddrs of a node's control process, and of its data process. */
export const nodeAddresses = { controlAddresses: z.array(z.string()), dataAddresses: z.array(z.string()) };

export const nodeRecord = z.strictObject({
  name: node,
  peerId: z.string(),
  ...nodeAddresses,
  /** 0 for a node that has joined and was never started. */
  livenessEpoch,
  /**
   * False once the liveness epoch has expired: the node owns nothing, and nothing can be given to it, until it has a
   * new one.
   */
  alive: z.boolean(),
  /** The program's version. */
  version: z.string(),
});

export type NodeRecord = Frozen<z.output<typeof nodeRecord>>;

/** Kept for ever: a name is a member's identity in Raft, and must never come back with another directory behind it. */
export const removedNode = z.strictObject({ name: node, peerId: z.string(), controlAddresses: z.array(z.string()) });

export type RemovedNode = Frozen<z.output<typeof removedNode>>;

/** Permission for one node to join. The token that people pass on holds the secret; here is only its hash. */
export const invitation = z.strictObject({
  id: z.string(),
  /** SHA-256 of the secret, as hex. */
  secretHash: z.string(),
  /** Wall clock, ms. */
  expiresAtMs: counter,
});

export type Invitation = Frozen<z.output<typeof invitation>>;

/** Who may use files. */
export const userRecord = z.strictObject({
  account: z.string(),
  name: z.string(),
  /** `operator`: of the cluster, who sees what every account has. `member`: may do only what containers allow. */
  role: z.enum(['owner', 'operator', 'member']),
  /** Only the user has the key. */
  keyHash: z.string(),
  /** Wall clock, ms: of the key. */
  changedAtMs: counter,
});

export type User = Frozen<z.output<typeof userRecord>>;

/** With which tokens for files are signed, as hex. */
export const tokenSecret = z.strictObject({ secret: z.string() });

export type TokenSecret = Frozen<z.output<typeof tokenSecret>>;

/** What a cycle of collection has removed from the store. */
export const freed = {
  /** Block objects, map pages and logs. */
  freedObjects: counter,
  /** What they took up in the store. */
  freedBytes: counter,
};

export type Freed = Frozen<z.output<z.ZodObject<typeof freed>>>;

export const collectionRecord = z.strictObject({
  /** The number of the last cycle that was begun. */
  cycle: counter,
  /** A cycle of at least this number is wanted: something was removed, or somebody asked, after `cycle` was begun. */
  wanted: counter,
  /** On `node`: the cycle is over when that node's processes have ended, or another one was begun. */
  running: z.strictObject({ cycle: counter, node, livenessEpoch, startedAt: time }).nullable(),
  last: z
    .strictObject({
      cycle: counter,
      node,
      startedAt: time,
      finishedAt: time,
      ...freed,
      /** Why it has not come to its end; what it freed until then counts all the same. */
      error: errorBody.nullable(),
    })
    .nullable(),
  /** Of all cycles that finished. */
  totals: z.strictObject({ cycles: counter, ...freed }),
  /** Nothing is collected: the store has data of volumes that this registry does not know. */
  suspended: z.literal(true).optional(),
});

export type CollectionRecord = Frozen<z.output<typeof collectionRecord>>;

/** What a cycle knows from the command that begins it; every index it sees later is a later one. */
export const begunCycle = z.strictObject({
  cycle: counter,
  /** Only objects of generations below were allocated before the cycle. */
  nextGeneration: generation,
  nextVolumeId: volumeId,
});

export type BegunCycle = Frozen<z.output<typeof begunCycle>>;

/** The next of each number to be given out, and the feature level. */
export const counters = z.strictObject({
  nextVolumeId: volumeId,
  nextGeneration: generation,
  /** See `levels.ts`. It stands here because an older program reads this entry first, and so says what is wrong. */
  level: z.int().min(2).optional(),
});

export type Counters = Frozen<z.output<typeof counters>>;
