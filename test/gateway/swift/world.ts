/** The Swift handler over an index and a store in memory, with one snapshot in a virtual container. */

import { SortedTable } from '../../../chaos/fixtures/sorted-table.ts';
import type { Clock, Generation } from '../../../src/base/index.ts';
import { type NodeStore, openMemoryStore } from '../../../src/blocker/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { Swift } from '../../../src/gateway/swift/swift.ts';
import { PageCache } from '../../../src/mapper/index.ts';
import { Authentication, type UserRecord } from '../../../src/objects/auth/authentication.ts';
import { hashGeneratedKey } from '../../../src/objects/auth/keys.ts';
import type { DamageRecord } from '../../../src/objects/damage/record.ts';
import type { ObjectCore, VirtualContainers } from '../../../src/objects/index.ts';
import {
  type GenerationSource,
  ObjectData,
  ObjectService,
  type ObjectServiceOptions,
} from '../../../src/objects/index.ts';
import { SnapshotsInMemory } from '../../objects/kept-snapshots.ts';

export const users: UserRecord[] = [];
const authentication = new Authentication(
  {
    user: async (account, name) => {
      const user = users.find((each) => each.account === account && each.name === name);
      return user ? { user, tokenSecret: 'ab'.repeat(32) } : null;
    },
    hasUsers: async (account) => users.some((user) => user.account === account),
    tokenSecret: async () => 'ab'.repeat(32),
  },
  systemClock,
);

/** Creates and authenticates users of two accounts. Returns their tokens by user name. */
export async function signedIn(): Promise<Record<string, string>> {
  const tokens: Record<string, string> = {};
  const add = async (account: string, name: string, role: UserRecord['role']) => {
    users.push({ account, name, role, keyHash: hashGeneratedKey('key'), changedAtMs: 0 });
    const issued = await authentication.authenticate(account, name, 'key');
    tokens[name] = (issued as { token: string }).token;
  };
  await Promise.all([add('demo', 'anna', 'owner'), add('demo', 'carl', 'member'), add('other', 'bob', 'owner')]);
  return tokens;
}

const snapshot = {
  name: 'monday',
  bytes: 9,
  etag: 'snapshot-1',
  contentType: 'application/octet-stream',
  modifiedAtMs: 1000,
  hasMd5: false,
};
const reader = {
  has: (container: string) => container === 'snapshots',
  containers: async () => [{ name: 'snapshots', objects: 1, bytes: 9, modifiedAtMs: 1000 }],
  objects: async () => [snapshot],
  object: async () => ({
    ...snapshot,
    async *read(start: number, end: number) {
      yield Buffer.from('of monday').subarray(start, end);
    },
  }),
};

export interface World {
  readonly core: ObjectCore;
  readonly swift: Swift;
  readonly table: SortedTable;
  readonly objects: ObjectService;
  readonly blockStore: NodeStore;
}

/** The components that a test may replace, to share them between worlds or to inject faults. */
export interface WorldParts {
  readonly authentication: Authentication;
  readonly credentialService: ObjectCore['credentialService'];
  readonly reader: VirtualContainers;
  readonly table: SortedTable;
  readonly blockStore: NodeStore;
  readonly snapshots: ObjectServiceOptions['snapshots'];
  readonly names: GenerationSource;
  readonly isOpen: ObjectServiceOptions['isOpen'];
  readonly uploadBytes: number;
  readonly damage: DamageRecord;
  readonly limits: ObjectServiceOptions['limits'];
  /** The feature level. By default, all features are enabled. */
  readonly level: () => number;
}

let lastGeneration = 0;

export function newWorld(clock: Clock = systemClock, parts: Partial<WorldParts> = {}): World {
  const {
    table = new SortedTable(),
    blockStore = openMemoryStore(),
    snapshots = new SnapshotsInMemory().of(1),
  } = parts;
  const {
    names = { take: async () => ++lastGeneration as Generation, release: () => undefined },
    isOpen = () => true,
  } = parts;
  const { limits, level } = parts;
  const objects = new ObjectService({ table, clock, epoch: 1, isOpen, snapshots, limits, level });
  const data = new ObjectData({
    blockStore,
    index: objects,
    names,
    clock,
    uploadBytes: parts.uploadBytes ?? 64 << 20,
    pageCache: new PageCache(),
    ...(parts.damage && { damage: parts.damage }),
  });
  const core = {
    credentialService: parts.credentialService,
    authentication: parts.authentication ?? authentication,
    index: objects,
    data,
    virtual: parts.reader ?? reader,
    clock,
  };
  return { core, swift: new Swift(core, '1.2.3'), table, objects, blockStore };
}
