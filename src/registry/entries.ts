/** Maps registry records to the keys and packed values in Raft's storage. */

import type { z } from 'zod';
import { hex16 } from '../base/index.ts';
import { type Token, tokenRecord } from './accounts/tokens.ts';
import { type ClassRecord, classRecord } from './classes/records.ts';
import { type DamageEntry, damageEntry, damageKey } from './health/damage.ts';
import { type HealthMute, healthMute } from './health/mutes.ts';
import { type ScrubRecord, scrubRecord } from './health/scrub.ts';
import { FIRST_LEVEL, LATEST_LEVEL } from './levels.ts';
import { corrupt, packChecked, unpack } from './packing.ts';
import {
  type AccountIdentity,
  accountIdentity,
  type Counters,
  counters,
  type ForgottenShard,
  forgottenShard,
  type GcRecord,
  gcRecord,
  type Invitation,
  invitation,
  type NodeRecord,
  nodeRecord,
  type Removal,
  type RemovedNode,
  removalRecord,
  removedNode,
  type SecretRecord,
  type StoredVolume,
  secretRecord,
  storedVolume,
  type User,
  userRecord,
} from './records.ts';
import { type SiteRestore, siteRestoreRecord } from './recovery/site-restore.ts';
import { type KnownPromotion, knownPromotion, type Schedule, scheduleRecord } from './schedules/records.ts';
import { type Standby, standbyRecord } from './standby/records.ts';
import type { StoredEntry } from './state.ts';
import { type TrashRecord, trashRecord } from './volumes/trash-records.ts';

interface EntryFormat<Value> {
  readonly schema: z.ZodType;
  readonly keyOf: (value: Value) => string;
}

/** The record type of each kind of entry. Volume keys sort by id. Each field needs a fate in `recovery/fates`. */
export interface Entries {
  readonly account: AccountIdentity;
  readonly class: ClassRecord;
  readonly counters: Counters;
  readonly collection: GcRecord;
  readonly damage: DamageEntry;
  readonly forgotten: ForgottenShard;
  readonly invitation: Invitation;
  readonly mute: HealthMute;
  readonly node: NodeRecord;
  readonly promotion: KnownPromotion;
  readonly removal: Removal;
  readonly removedNode: RemovedNode;
  readonly schedule: Schedule;
  readonly scrub: ScrubRecord;
  readonly s3Secret: SecretRecord;
  readonly siteRestore: SiteRestore;
  readonly standby: Standby;
  readonly token: Token;
  readonly tokenSecret: SecretRecord;
  readonly trash: TrashRecord;
  readonly user: User;
  readonly volume: StoredVolume;
}

export const FORMATS: { readonly [Kind in keyof Entries]: EntryFormat<Entries[Kind]> } = {
  account: { schema: accountIdentity, keyOf: ({ name }) => `a/${name}` },
  class: { schema: classRecord, keyOf: ({ name }) => `l/${name}` },
  counters: { schema: counters, keyOf: () => 'c' },
  collection: { schema: gcRecord, keyOf: () => 'g' },
  damage: { schema: damageEntry, keyOf: damageKey },
  forgotten: { schema: forgottenShard, keyOf: ({ shard }) => `b/${shard}` },
  invitation: { schema: invitation, keyOf: ({ id }) => `i/${id}` },
  mute: { schema: healthMute, keyOf: ({ code }) => `m/${code}` },
  node: { schema: nodeRecord, keyOf: ({ name }) => `n/${name}` },
  promotion: { schema: knownPromotion, keyOf: ({ id }) => `p/${id}` },
  removal: { schema: removalRecord, keyOf: ({ id }) => `x/${hex16(id)}` },
  removedNode: { schema: removedNode, keyOf: ({ name }) => `r/${name}` },
  schedule: { schema: scheduleRecord, keyOf: ({ scheduleId }) => `j/${scheduleId}` },
  scrub: { schema: scrubRecord, keyOf: () => 'h' },
  s3Secret: { schema: secretRecord, keyOf: () => 'k' },
  siteRestore: { schema: siteRestoreRecord, keyOf: () => 'e' },
  standby: { schema: standbyRecord, keyOf: () => 'f' },
  token: { schema: tokenRecord, keyOf: ({ tokenId }) => `t/${tokenId}` },
  tokenSecret: { schema: secretRecord, keyOf: () => 's' },
  trash: { schema: trashRecord, keyOf: () => 'w' },
  user: { schema: userRecord, keyOf: ({ account, name }) => `u/${account}/${name}` },
  volume: { schema: storedVolume, keyOf: ({ record }) => `v/${hex16(record.id)}` },
};

const KINDS: Readonly<Record<string, keyof Entries>> = {
  a: 'account',
  b: 'forgotten',
  c: 'counters',
  d: 'damage',
  e: 'siteRestore',
  f: 'standby',
  g: 'collection',
  h: 'scrub',
  i: 'invitation',
  j: 'schedule',
  k: 's3Secret',
  l: 'class',
  m: 'mute',
  n: 'node',
  p: 'promotion',
  r: 'removedNode',
  s: 'tokenSecret',
  t: 'token',
  u: 'user',
  v: 'volume',
  w: 'trash',
  x: 'removal',
};

export type RegistryEntry = {
  readonly [Kind in keyof Entries]: { readonly kind: Kind; readonly value: Entries[Kind] };
}[keyof Entries];

export function keyOf<Kind extends keyof Entries>(kind: Kind, value: Entries[Kind]): string {
  return FORMATS[kind].keyOf(value);
}

export function encodeEntry<Kind extends keyof Entries>(kind: Kind, value: Entries[Kind], level: number): Uint8Array {
  return packChecked(FORMATS[kind].schema, value, level, `${kind} entry`);
}

/** Returns the entries with `node` as a member, even if it was removed or had not joined yet. For recovery only. */
export function withMember(entries: readonly StoredEntry[], node: NodeRecord, level: number): readonly StoredEntry[] {
  const key = keyOf('node', node);
  if (entries.some((entry) => entry.key === key)) return entries;
  return [
    ...entries.filter((entry) => entry.key !== keyOf('removedNode', node)),
    { key, value: encodeEntry('node', node, level) },
  ];
}

/** Throws `unsupported-version` or `corrupt`, the latter also if the key does not match the value. */
export function decodeEntry(key: string, bytes: Uint8Array): RegistryEntry {
  const what = `registry entry ${JSON.stringify(key)}`;
  const [letter = ''] = key.split('/', 1);
  const kind = Object.hasOwn(KINDS, letter) ? KINDS[letter] : undefined;
  if (kind === undefined) throw corrupt(what, 'unknown kind of key');
  const entry = { kind, value: unpack(FORMATS[kind].schema, bytes, what) } as RegistryEntry;
  const own = keyOf(entry.kind, entry.value as never);
  if (own !== key) throw corrupt(what, `its value belongs to key ${JSON.stringify(own)}`);
  if (entry.kind === 'counters' && (entry.value.level ?? FIRST_LEVEL) > LATEST_LEVEL)
    throw corrupt(what, `its feature level ${entry.value.level} exceeds its format version`);
  return entry;
}
