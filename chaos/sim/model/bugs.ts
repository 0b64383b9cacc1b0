/** Mistakes that the model scenario must find. Each replaces a method of the product for one run. */
import type { Epoch } from '../../../src/base/index.ts';
import { USERS_LOST_LABEL } from '../../../src/base/index.ts';
import type { RegistryBackupPart } from '../../../src/cluster/recovery-messages.ts';
import { Marking } from '../../../src/mapper/gc/marking.ts';
import { OpenMap } from '../../../src/mapper/index.ts';
import { tombstoneKey } from '../../../src/objects/core/keys.ts';
import { HashIndex } from '../../../src/objects/index/hash-index.ts';
import { OldVersions } from '../../../src/objects/index/old-versions.ts';
import { PostedBlocks } from '../../../src/objects/index/posted-blocks.ts';
import { Step } from '../../../src/objects/index/step.ts';
import { Tombstones } from '../../../src/objects/index/tombstones.ts';
import { ObjectService } from '../../../src/objects/index.ts';
import { tombstoneEntry } from '../../../src/objects/object-codec.ts';
import { Findings } from '../../../src/objects/repair/findings.ts';
import { Survivor } from '../../../src/raft/index.ts';
import { AdoptionPlanner } from '../../../src/recovery/adoption/planner.ts';
import { findBackups } from '../../../src/recovery/registry-backup/reader.ts';
import { encodeCommand } from '../../../src/registry/codec.ts';
import { COMMANDS } from '../../../src/registry/commands.ts';
import { logEpochOf, logOf } from '../../../src/registry/generations.ts';
import { AccountRemoval } from '../../../src/services/accounts/removal.ts';
import { ScopeMembers } from '../../../src/services/gc/scope-members.ts';
import { Node } from './cluster/node.ts';
import { type ModelBug, replace } from './planting.ts';
import { VERSIONED } from './versions.ts';

const collector = Marking.prototype;
const planner = AdoptionPlanner.prototype;
const node = Node.prototype;
const objects = ObjectService.prototype;

const GC_BUGS: readonly ModelBug[] = [
  {
    name: 'scope-lacks-snapshots',
    mistake: 'a scoped cycle marks only the volumes of its scope',
    seed: 1,
    caughtBy: 'scoped-deletions',
    plant: () =>
      replace(ScopeMembers.prototype, ScopeMembers.prototype.of, (original, removals) =>
        original(removals).filter(({ kind }) => kind !== 'snapshot'),
      ),
  },
  {
    name: 'gc-trusts-damaged-log',
    mistake: "garbage collection takes the journal records that parse, without an owner's checks",
    seed: 1,
    caughtBy: 'nothing-removed',
    plant: () =>
      replace(collector, collector['readLog'], async function (original, record) {
        return (await this['context'].options.store.readLog(logOf(record))) ?? original(record);
      }),
  },
  {
    name: 'gc-trusts-missing-log',
    mistake: 'garbage collection takes a missing log for an empty one',
    seed: 5,
    caughtBy: 'nothing-removed',
    plant: () =>
      replace(collector, collector['readLog'], async function (original, record) {
        const isMissing = (await this['context'].options.store.readLog(logOf(record))) === null;
        return isMissing ? { epoch: logEpochOf(record) as Epoch, header: null, segments: [] } : original(record);
      }),
  },
  {
    name: 'owner-trusts-missing-log',
    mistake: 'an owner serves a volume whose log is missing as a new one',
    seed: 25,
    caughtBy: 'correct-or-error',
    plant: () => replace(OpenMap, OpenMap.open, (original, options) => original({ ...options, expected: null })),
  },
];

const RECOVERY_BUGS: readonly ModelBug[] = [
  {
    name: 'recovery-ignores-newer-backup',
    mistake: "`node recover` continues from the node's own log although the store's registry backup is newer",
    seed: 4,
    caughtBy: 'newest-state-wins',
    plant: () => replace(Survivor.prototype, Survivor.prototype.replaceState, async () => undefined),
  },
  {
    name: 'adoption-applies-older-backup',
    mistake: '`gc adopt` uses the outdated backup of an earlier leader',
    seed: 2,
    caughtBy: 'newest-state-wins',
    plant: () =>
      replace(node, node.requestForAdoption, async function (original, method, parameters) {
        const result = await original(method, parameters);
        return method === 'readCopies' ? oldestSet(result as RegistryBackupPart[], this['config'].clusterId) : result;
      }),
  },
  {
    name: 'adoption-forgets-users',
    mistake: '`gc adopt` takes volumes from a newer backup, but not users',
    seed: 2,
    caughtBy: 'newest-state-wins',
    plant: () =>
      replace(planner, planner['planNewer'], (original, { base, newer, current }) =>
        original({
          base,
          current,
          newer: Object.assign(Object.create(newer), { users: () => base.users(), user: base.user.bind(base) }),
        }),
      ),
  },
  {
    name: 'adoption-keeps-old-secret',
    mistake: '`gc adopt` does not take the token signing secret from a newer backup',
    seed: 2,
    caughtBy: 'newest-state-wins',
    plant: () =>
      replace(planner, planner['planNewer'], (original, { base, newer, current }) =>
        original({
          base,
          current,
          newer: Object.create(newer, { tokenSecret: { value: base.tokenSecret ?? newer.tokenSecret } }),
        }),
      ),
  },
  {
    name: 'adoption-removes-unattached-clones',
    mistake:
      'with a damaged backup in the store, `gc adopt` takes a clone that has no log yet for one that has no data',
    seed: 38,
    caughtBy: 'nothing-removed',
    plant: () =>
      replace(planner, planner['planBackedUp'], async function (original, copied, mayBeOutdated) {
        const record = this['registry'].byId(copied.id);
        if (!mayBeOutdated || record?.kind !== 'volume' || record.root === null || this['logs'].has(logOf(record)))
          return original(copied, mayBeOutdated);
        await this['draft'].change<'remove'>({ type: 'remove', id: record.id, epoch: record.epoch });
        this['draft'].giveUp(record, 'it has no data');
      }),
  },
  {
    name: 'adoption-misses-revert',
    mistake: '`gc adopt` leaves a volume with the log that it had before a revert',
    seed: 17,
    caughtBy: 'newest-state-wins',
    plant: () =>
      replace(COMMANDS.adopt, COMMANDS.adopt.execute, (original, state, { volume }, term) => {
        const { reverted: _, ...unreverted } = volume;
        return original(state, { volume: state.volume(volume.id) === undefined ? volume : unreverted }, term);
      }),
  },
  {
    name: 'adoption-misses-snapshot-objects',
    mistake: '`gc adopt` does not search the object index for copies of snapshots that no registry backup has',
    seed: 135,
    caughtBy: 'nothing-removed',
    plant: () => replace(planner, planner['referencesOfIndex'], async () => null),
  },
  {
    name: 'dry-run-inspects-nothing',
    mistake: '`gc adopt --dry-run` skips the inspection of maps that the real run makes',
    seed: 43,
    caughtBy: 'dry-run-is-the-plan',
    plant: () =>
      replace(node, node.adopt, (original, request) => {
        if (!request.dryRun) return original(request);
        return original(request).finally(
          replace(planner, planner.plan, (plan, backups) => plan({ ...backups, mayBeOutdated: false })),
        );
      }),
  },
];

function oldestSet(parts: readonly RegistryBackupPart[], clusterId: string): RegistryBackupPart[] {
  const sets = [...Map.groupBy(parts, ({ set }) => set).values()];
  const indexOf = (set: RegistryBackupPart[]) =>
    findBackups(set, clusterId).backups[0]?.origin.index ?? Number.MAX_SAFE_INTEGER;
  return sets.sort((one, other) => indexOf(one) - indexOf(other))[0] ?? [];
}

const RECEIPT_BUGS: readonly ModelBug[] = [
  {
    name: 'tombstone-taken-for-receipt',
    mistake:
      'a DELETE takes the tombstone that another request has left for proof of its own ' +
      'success, although it has a request id',
    seed: 5,
    caughtBy: 'exactly-once',
    plant: () => replace(objects, objects.remove, (original, request) => original(request, null)),
  },
  {
    name: 'bulk-delete-has-no-receipt',
    mistake: 'a retried bulk delete is carried out again',
    seed: 1,
    caughtBy: 'exactly-once',
    plant: () => replace(objects, objects.removeAll, (original, request) => original(request, null)),
  },
];

const HASHMAP_BUGS: readonly ModelBug[] = [
  {
    name: 'hashmap-trusts-its-lookup',
    mistake: 'the commit of a hashmap takes a block from an earlier lookup, without reading the entry that held it',
    seed: 11,
    caughtBy: 'nothing-removed',
    plant() {
      // The assertion of the step would stop the mistake before it loses data.
      const restores = [
        replace(HashIndex.prototype, HashIndex.prototype.isHeld, () => true),
        replace(Step.prototype, Step.prototype['mayReferTo'], () => true),
      ];
      return () => {
        for (const restore of restores) restore();
      };
    },
  },
  {
    name: 'gc-drops-posted-blocks',
    mistake: '`gc run --now` drops the posted blocks that an upload still waits for',
    seed: 1,
    caughtBy: 'available',
    plant: () =>
      replace(PostedBlocks.prototype, PostedBlocks.prototype['drop'], (original, entries) =>
        original(entries, () => true),
      ),
  },
];

const VERSION_BUGS: readonly ModelBug[] = [
  {
    name: 'deleted-version-skips-tombstone',
    mistake: 'no tombstone keeps the data of a deleted version for downloads in flight',
    seed: 12,
    caughtBy: 'nothing-removed',
    plant: () =>
      replace(Tombstones.prototype, Tombstones.prototype.entryFor, (original, place, object) =>
        original(place, object.isVersioned && object.pieces ? { ...object, pieces: [] } : object),
      ),
  },
  {
    name: 'old-version-is-a-tombstone',
    mistake: 'an overwritten version also gets a tombstone, which takes its snapshot along when it is purged',
    seed: 29,
    caughtBy: 'nothing-removed',
    plant: () =>
      replace(OldVersions.prototype, OldVersions.prototype.add, function (original, record) {
        original(record);
        const { upload, etag, modifiedAtMs, snapshot } = record;
        if (snapshot === null) return;
        const tombstone = { epoch: 0, atMs: 0, etag, modifiedAtMs, snapshot: snapshot.id };
        this['step'].put(tombstoneEntry(tombstoneKey(this['key'], upload), tombstone, []));
      }),
  },
  {
    name: 'lost-response-makes-two-versions',
    mistake: 'a retried upload looks for its tombstone instead of its receipt, but has become an old version',
    seed: 44,
    caughtBy: 'exactly-once',
    plant: () =>
      replace(objects, objects.commit, (original, request, attempt) => {
        const isHidden = attempt?.isRetry && request.container === VERSIONED.container;
        return original(request, isHidden ? { ...attempt, id: `${attempt.id}.again` } : attempt);
      }),
  },
];

const REPAIR_BUGS: readonly ModelBug[] = [
  {
    name: 'repair-hides-lost-range',
    mistake: '`objects repair` drops a page without printing its key range',
    seed: 7,
    caughtBy: 'correct-or-error',
    plant: () =>
      replace(Findings.prototype, Findings.prototype.losePage, function (_original, { reason }) {
        this.note(reason);
      }),
  },
  {
    name: 'purge-keeps-users-lost-label',
    mistake: 'a purge leaves the label by which `account create` takes an account without `--reuse`',
    seed: 52,
    caughtBy: 'closed-account-stays-closed',
    plant: () =>
      replace(AccountRemoval.prototype, AccountRemoval.prototype.purge, function (original, account, request) {
        const cluster = this['cluster'];
        const { raft, registry } = cluster;
        const keepsLabel = (command: Uint8Array) => Buffer.from(command).includes(USERS_LOST_LABEL);
        const propose: typeof raft.propose = (command, ...rest) => {
          const id = registry.table()?.id;
          return raft.propose(
            id && keepsLabel(command) ? encodeCommand({ type: 'label', id, labels: {} }) : command,
            ...rest,
          );
        };
        Reflect.set(this, 'cluster', Object.create(cluster, { raft: { value: { ...raft, propose } } }));
        return original(account, request).finally(() => Reflect.set(this, 'cluster', cluster));
      }),
  },
];

export const BUGS: readonly ModelBug[] = [
  ...GC_BUGS,
  ...RECOVERY_BUGS,
  ...RECEIPT_BUGS,
  ...VERSION_BUGS,
  ...HASHMAP_BUGS,
  ...REPAIR_BUGS,
];
