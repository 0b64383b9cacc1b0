/**
 * How the swept store uses each feature of the product. A new feature adds its entry here, and to `reads.ts` if it has
 * a new way to read.
 */

import { SECTOR_BYTES } from '../../src/base/index.ts';
import { type StatusRecord, statusRecordStore } from '../../src/cluster/status-records/status-record.ts';
import { LEAF_FANOUT } from '../../src/mapper/core/leaf.ts';
import { MAX_SOURCES } from '../../src/mapper/index.ts';
import { REGION_BLOCKS } from '../../src/volume/serving/hot-set.ts';
import * as bucket from './bucket.ts';
import type { Client } from './client.ts';

/** In this order. */
export type Phase =
  /** A clean stop follows, so this ends up in checkpoints. */
  | 'checkpointed'
  /** A kill follows, so this is in journal segments that the next owner inherits. */
  | 'inherited'
  /** Stays in journals. Minutes pass afterwards, so the registry has the ends of the logs. */
  | 'journaled'
  /** The last requests before the damage. */
  | 'last'
  /** While an object is damaged. These requests may fail. */
  | 'damaged'
  /** After the repair and a cycle of garbage collection, for data that must be made readable first. */
  | 'collected'
  /** After the last reads, for state that only a change can verify. */
  | 'repaired';

export type Feature = Partial<Record<Phase, (client: Client) => Promise<void>>>;

export const NOTE: StatusRecord = {
  node: 'n1',
  starts: 1,
  run: '0'.repeat(16),
  writes: 3,
  term: 1,
  vote: 0,
  index: 1,
  indexTerm: 1,
  stopped: true,
};

/** With this metadata, a few objects fill a page of the object index. */
const BULKY = Object.fromEntries(
  Array.from({ length: 15 }, (_, number) => [`x-object-meta-${number}`, 'm'.repeat(250)]),
);
const BULKY_OBJECTS = 10;

/** Keeps the records that sort after the container `name` out of its page. */
async function addBulkyContainers(client: Client, name: string): Promise<void> {
  const headers = Object.entries(BULKY).map(([header, value]) => [header.replace('object', 'container'), value]);
  for (let number = 0; number < BULKY_OBJECTS; number++)
    await client.createContainer(`${name}-${number}`, Object.fromEntries(headers));
}

/**
 * The blocks of the objects `object-2` and `journaled`, by the value that fills them. The sweep alters no other block,
 * because volumes have no checksums.
 */
export const isVerifiedBlock = (data: Uint8Array): boolean => data[0] === 32 || data[0] === 41;

/** The aged volume gets one sector on each day, at ascending offsets and with ascending values. */
const FIRST_DAY_VALUE = 121;
const writeDay = (client: Client, day: number) => client.write('aged', 0, FIRST_DAY_VALUE + day, 4 * day + 1);

/** Two bases of the aged volume, by their last sector. A deleted base must not read as zeros. */
export const isAgedBase = (data: Uint8Array): boolean =>
  [0, MAX_SOURCES].some(
    (day) => data.length > 0 && data.subarray(-SECTOR_BYTES).every((byte) => byte === FIRST_DAY_VALUE + day),
  );

export const FEATURES: Readonly<Record<string, Feature>> = {
  'a volume with several map pages, a checkpoint and a journal': {
    async checkpointed(client) {
      await client.create('big', 2 * LEAF_FANOUT);
      await client.write('big', 0, 1);
      await client.write('big', LEAF_FANOUT, 2);
      await client.snapshot('big', 'big-snapshot');
      await client.write('big', 0, 3);
    },
    inherited: (client) => client.write('big', 1, 4),
    async journaled(client) {
      await client.write('big', LEAF_FANOUT, 5);
    },
    last: (client) => client.write('big', 2, 6),
    damaged: (client) => client.write('big', 3, 7),
  },
  'a clone with a partial copy-on-write block': {
    checkpointed: (client) => client.clone('big-snapshot', 'clone'),
    journaled: (client) => client.write('clone', 0, 11, 16),
    last: (client) => client.write('clone', 1, 12),
  },
  'revert and shrink': {
    async checkpointed(client) {
      await client.create('small', 4);
      await client.write('small', 0, 21);
      await client.write('small', 3, 22);
      await client.snapshot('small', 'small-snapshot');
      await client.write('small', 0, 23);
      await client.revert('small', 'small-snapshot');
    },
    async journaled(client) {
      await client.write('small', 1, 24);
      await client.resize('small', 2);
      await client.resize('small', 4);
    },
  },
  'a never-written volume': { checkpointed: (client) => client.create('blank', 1) },
  'objects in several index pages and in the journal': {
    async checkpointed(client) {
      await client.createContainer();
      for (let number = 0; number < BULKY_OBJECTS; number++)
        await client.upload(`object-${number}`, 30 + number, BULKY);
    },
    inherited: (client) => client.upload('inherited', 40),
    async journaled(client) {
      await client.upload('journaled', 41);
      await client.upload('object-0', 42);
      await client.copy('object-1', 'copy');
      await client.deleteObject('object-1');
    },
    last: (client) => client.upload('last', 43),
    damaged: (client) => client.upload('journaled', 44),
  },
  'an old version in a page, and one that became current again in the journal': {
    async checkpointed(client) {
      for (const value of [71, 72]) await client.addVersion(value);
    },
    journaled: async (client) => client.deleteVersion(await client.addVersion(73)),
  },
  'a clone from an object': { checkpointed: (client) => client.cloneFromObject('image', 51) },
  'an object from a snapshot that is removed since': {
    async checkpointed(client) {
      await client.snapshotToObject('small-snapshot', 'from-snapshot');
      await client.removeDisk('small-snapshot');
    },
  },
  'an S3 bucket with a claim, configurations, tags and locks, in pages and in the journal': {
    async checkpointed(client) {
      await bucket.create(client);
      await addBulkyContainers(client, bucket.BUCKET);
      for (const name of ['public', 'denied']) await bucket.upload(client, name, 81);
      await bucket.configure(client);
      await bucket.deny(client, 'denied');
      await bucket.lock(client, 'retained', 'retention');
    },
    inherited: (client) => bucket.lock(client, 'held', 'legal-hold'),
    journaled: (client) => bucket.tag(client, 'public'),
  },
  'a Deny that only the journal has': {
    async checkpointed(client) {
      await bucket.create(client, 'late');
      await bucket.upload(client, 'denied', 82, 'late');
    },
    journaled: (client) => bucket.deny(client, 'denied', 'late'),
  },
  'multipart uploads: a completed one, and unfinished ones with parts in a page and in the journal': {
    async checkpointed(client) {
      await bucket.addPart(client, 'completed', 1, 91);
      await bucket.complete(client, 'completed', 1, 91);
      for (const name of ['paged', 'journaled']) await bucket.addPart(client, name, 1, 92);
    },
    journaled: (client) => bucket.addPart(client, 'journaled', 2, 93),
    async repaired(client) {
      await bucket.complete(client, 'paged', 1, 92);
      await bucket.complete(client, 'journaled', 2, 93);
    },
  },
  'users and the S3 secret, in the first part of the registry backup and in a later one': {
    async checkpointed(client) {
      await client.addUser('anna');
      await client.setS3Secret('1');
    },
    async journaled(client) {
      await client.addUser('bob');
      await client.setS3Secret('2');
    },
  },
  'hot regions, a sealed log, and the removal record of a snapshot that shares blocks': {
    async checkpointed(client) {
      await client.create('sealed', 3 * REGION_BLOCKS);
      for (const block of [0, 1]) await client.write('sealed', block, 101);
      await client.snapshot('sealed', 'sealed-snapshot');
    },
    async journaled(client) {
      await client.write('sealed', 1, 102);
      await client.seal('sealed');
      // The mark of this region finds the seal, and a takeover follows.
      await client.write('sealed', 2 * REGION_BLOCKS, 103);
      await client.removeDisk('sealed-snapshot');
    },
    async last(client) {
      await client.write('sealed', 2, 104);
      await client.seal('sealed');
    },
    // Only a write to a cold region reads the seal.
    damaged: (client) => client.write('sealed', REGION_BLOCKS + 1, 105),
  },
  'a volume in the trash': {
    async checkpointed(client) {
      await client.create('trashed', 1);
      await client.write('trashed', 0, 111);
      await client.moveToTrash('trashed');
    },
    collected: (client) => client.restoreFromTrash('trashed'),
  },
  'an aged volume: a folded block with several sources, in a split leaf and in the journal': {
    async checkpointed(client) {
      await client.create('aged', 8);
      for (const block of [0, 7]) await client.write('aged', block, 120);
      for (let day = 0; day <= MAX_SOURCES; day++) {
        await writeDay(client, day);
        if (day > 0) await client.removeDisk('aged-snapshot');
        await client.snapshot('aged', 'aged-snapshot');
      }
    },
    inherited: (client) => writeDay(client, MAX_SOURCES + 1),
    journaled: (client) => writeDay(client, MAX_SOURCES + 2),
    last: (client) => writeDay(client, MAX_SOURCES + 3),
    damaged: (client) => writeDay(client, MAX_SOURCES + 4),
  },
  'a node status record': {
    async checkpointed({ cluster }) {
      const note = statusRecordStore(cluster.storeOf(NOTE.node), NOTE.node);
      for (let writes = 1; writes <= NOTE.writes; writes++) await note.write({ ...NOTE, writes });
    },
  },
};
